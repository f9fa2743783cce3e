import { VALUE_LENGTH_MAX } from '@troupe/dht/service';
import { createSystem } from 'troupe';
import { attach, type DhtHandle, type MemberStatus, start } from 'troupe/dht';
import { describe, expect, it } from 'vitest';
import { codeOf, keysOf, simulate } from './fixtures/simulate.ts';

const SMALL = { nodes: ['n1', 'n2', 'n3'], partitions: 16 } as const;

async function total(store: DhtHandle, field: 'keys' | 'tombstones'): Promise<number> {
  const members = [...(await store.status()).members.values()] as MemberStatus[];
  return members.reduce((sum, status) => sum + status[field], 0);
}

describe('a time to live', () => {
  it('hides a key when it ends, is replaced by the next write, and frees keys that are never read', () =>
    simulate(3, async (system, world) => {
      const store = await start(system, SMALL);
      await Promise.all(['read', 'unread', 'kept', 'extended'].map((key) => store.put(key, key, { ttl: 5_000 })));
      await store.put('kept', 'kept');
      await world.sleep(3_000);
      await store.put('extended', 'extended', { ttl: 60_000 });
      expect(await store.get('read')).toBe('read');
      await world.sleep(2_100);
      expect(await store.getMany(['read', 'kept', 'extended'])).toEqual([undefined, 'kept', 'extended']);
      await world.sleep(4_000);
      expect([await total(store, 'keys'), await total(store, 'tombstones')]).toEqual([6, 0]);
      expect(await store.keys()).toEqual(['extended', 'kept']);
    }));

  it('does not uncover an older value on a replica that missed the write', () =>
    simulate(3, async (system, world) => {
      const store = await start(system, { ...SMALL, antiEntropyInterval: 1e6 });
      await store.put('key', 'old', { w: 3 });
      await store.put('key', 'new', { n: 1, w: 1, ttl: 10 });
      await world.sleep(4_000);
      expect(await store.get('key', { r: 3 })).toBeUndefined();
    }));

  it('is rejected by a store that keeps siblings', () =>
    simulate(3, async (system) => {
      const store = await start<number>(system, { ...SMALL, conflicts: Math.max });
      expect(await codeOf(store.put('key', 1, { ttl: 10 }))).toBe('TROUPE_DHT_INVALID');
    }));
});

describe('listing keys', () => {
  it('omits a deleted key that some replicas still hold', () =>
    simulate(3, async (system) => {
      for (const conflicts of ['last-writer', 'siblings'] as const) {
        const store = await start(system, { ...SMALL, name: conflicts, conflicts, antiEntropyInterval: 1e6 });
        await Promise.all(['a', 'b'].map((key) => store.put(key, key, { w: 3 })));
        await store.delete('a', { n: 1, w: 1 });
        expect([await store.keys(), await store.scan()]).toEqual([['b'], { keys: ['b'], cursor: undefined }]);
      }
    }));

  it('returns each key once in bounded pages while members join and leave', () =>
    simulate(4, async (system) => {
      const store = await start(system, SMALL);
      const keys = [...keysOf(100, 'user:'), 'user:\ud800"\n'];
      await Promise.all([...keys, ...keysOf(50)].map((key) => store.put(key, 1)));
      const changes = store.join('n4').then(() => store.leave('n1'));
      const found: string[] = [];
      let cursor: string | undefined;
      do {
        const page = await store.scan({ prefix: 'user:', cursor, limit: 1 + (found.length % 3) });
        expect(page.keys.length).toBeLessThanOrEqual(1 + (found.length % 3));
        found.push(...page.keys);
        cursor = page.cursor;
        if (found.length > 50) await changes;
      } while (cursor !== undefined);
      expect(found.sort()).toEqual(keys.sort());
    }));
});

it('lists and reads values that together exceed the size of a message', async () => {
  await using system = await createSystem({
    nodes: [{ name: 'n1', hangTimeout: false }],
    logLevel: 'fatal',
  });
  await using store = await start<string>(system, { nodes: ['n1'], quorumTimeout: 60_000 });
  const keys = keysOf(40).sort();
  for (const key of keys) await store.put(key, key.padEnd(VALUE_LENGTH_MAX));
  expect(await store.keys()).toEqual(keys);
  expect((await store.getMany(keys)).map((value) => value?.trimEnd())).toEqual(keys);
}, 120_000);

it('restores the keys of a store in memory from a system snapshot', async () => {
  await using first = await createSystem({ nodes: 'inline', logLevel: 'fatal' });
  await using store = await start(first, { nodes: { a: 'main', b: 'main', c: 'main' }, partitions: 16 });
  await store.put('key', 'old');
  const restore = await first.snapshot({ whenIdle: true });
  await using second = await createSystem({ nodes: 'inline', logLevel: 'fatal', restore });
  await using restored = await attach(second);
  expect(await restored.get('key')).toBe('old');
  await restored.put('key', 'new');
  expect([await restored.get('key'), await store.get('key')]).toEqual(['new', 'old']);
});
