/** A lock's token never falls, and its holder learns of a loss. */
import * as fc from 'fast-check';
import { createSystem } from 'troupe';
import * as lock from 'troupe/lock';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { replicas, simulateProcesses } from '../simulate.ts';

const TTL = 1_000;

async function main() {
  const system = await createSystem({ logLevel: 'fatal' });
  return { system, locks: await lock.start(system) };
}

const event = fc.record({
  before: fc.constantFrom('nothing', 'restart', 'crash', 'idle'),
  usesNewHandle: fc.boolean(),
  keys: fc.constantFrom(['a'], ['b'], ['a', 'b']),
  overruns: fc.boolean(),
});

it('holds with the default storage in memory, whatever happens', async () => {
  const property = fc.property(fc.array(event, { minLength: 3, maxLength: 6 }), async (events) => {
    await simulateProcesses({ processes: replicas(['a'], main), livenessTicks: 900_000 }, async (world) => {
      let highest = 0;
      for (const { before, usesNewHandle, keys, overruns } of events) {
        await world.whenUp('a');
        if (before === 'crash') world.kill('a');
        if (before === 'restart' || before === 'crash') await world.restart('a');
        await world.sleep(before === 'idle' ? 30_000 : 10);
        await world.whenUp('a');
        const [tokens, code] = await world.call('a', async ({ system, locks }) => {
          const tokens: number[] = [];
          const [handle, options] = [usesNewHandle ? await lock.attach(system) : locks, { ttl: TTL, autoRenew: false }];
          try {
            await using _held = await (keys.length > 1 ? handle.lockAll(keys, options) : handle.lock(keys[0], options));
            for (const key of keys) tokens.push((await handle.info(key))?.token ?? 0);
            if (overruns) await locks.withLock(keys[0], ({ token }) => tokens.push(token), { timeout: 5 * TTL });
          } catch (error) {
            return [tokens, (error as { code: string }).code] as const;
          }
          return [tokens, undefined] as const;
        });
        expect(code).toBe(overruns ? 'TROUPE_LOCK_LOST' : undefined);
        for (const token of tokens) {
          expect(token).toBeGreaterThan(highest);
          highest = token;
        }
      }
    });
  });
  await fc.assert(property, { numRuns: repetitions(24) });
});
