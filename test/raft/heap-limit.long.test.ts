import { createSystem } from 'troupe';
import { KeyValueStore, start } from 'troupe/raft';
import { expect, it } from 'vitest';
import { Store } from '../services/fixtures/checked.ts';

it('a member at its heap limit rejects new keys, and survives overwrites and a refill', {
  tags: 'full',
  timeout: 230_000,
}, async () => {
  const nodes = [{ name: 'a', resourceLimits: { maxOldGenerationSizeMb: 128 } }];
  await using system = await createSystem({ nodes, logLevel: 'error' });
  await using handle = await start(system, { machine: Store, nodes: ['a'], storage: 'memory' });
  const store = new KeyValueStore(handle);
  const value = 'x'.repeat(2_000);
  const options = { timeout: 20_000 };
  const put = (key: string) => store.put(key, value, options);
  /** Returns the number of keys before the first batch that is rejected. */
  async function each(count: number, call: (key: string) => Promise<unknown>): Promise<number> {
    for (let done = 0; done < count; done += 100) {
      const results = await Promise.allSettled(Array.from({ length: 100 }, (_, at) => call(`${done + at}`)));
      const failure = results.find((result) => result.status === 'rejected');
      if (failure === undefined) continue;
      expect(failure.reason).toMatchObject({ code: 'TROUPE_SERVICE_MEMORY_FULL' });
      return done;
    }
    return count;
  }
  const count = await each(Infinity, put);
  expect(count).toBeGreaterThan(30_000);
  expect((await system.health({ timeout: 30_000 })).isHealthy).toBe(false);
  expect(await each(count, put)).toBe(count);
  expect(await each(count, (key) => store.delete(key, options))).toBe(count);
  expect(await each(Infinity, put)).toBeGreaterThan(count / 2);
});
