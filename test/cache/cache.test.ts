import { VALUE_LENGTH_MAX } from '@troupe/dht/service';
import { defineTopic } from 'troupe';
import { attach, start } from 'troupe/cache';
import { describe, expect, it } from 'vitest';
import { CacheClient } from '../dht/fixtures/clients.ts';
import { codeOf, keysOf, simulate } from '../dht/fixtures/simulate.ts';

const THREE = { nodes: ['n1', 'n2', 'n3'] } as const;
const ONE = { nodes: ['n1'] } as const;

describe('a cache', () => {
  it('expires entries at their TTL, frees them, and counts hits and misses', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, { ...THREE, ttl: 500, near: true });
      await Promise.all([
        cache.set('', 'a:b'),
        cache.set('__proto__', { at: new Date(1) }),
        cache.set('kept', 0, { ttl: Infinity }),
      ]);
      const readAll = () => Promise.all(['', '__proto__', 'kept'].map((key) => cache.get(key)));
      await world.sleep(400);
      expect(await readAll()).toEqual(['a:b', { at: new Date(1) }, 0]);
      await world.sleep(100);
      expect(await readAll()).toEqual([undefined, undefined, 0]);
      await cache.delete('kept');
      expect(await cache.get('kept')).toBeUndefined();
      await world.sleep(1_100);
      const counts = { hits: 4, nearHits: 1, misses: 3, loads: 0, evictions: 0, expirations: 2, entries: 0, bytes: 0 };
      expect(await cache.stats()).toEqual(counts);
      expect(await cache.invalidateAll('*')).toBe(0);
    }));

  it('evicts the least recently used entries beyond maxEntries or maxBytes', () =>
    simulate(1, async (system) => {
      const cache = await start(system, { ...ONE, maxEntries: 3, maxBytes: 1_000 });
      const present = async () => (await Promise.all([...'abcde'].map((key) => cache.get(key)))).join('');
      for (const key of 'abc') await cache.set(key, key);
      await cache.get('a');
      await cache.set('d', 'd');
      expect(await present()).toBe('acd');
      await cache.set('a', 'x'.repeat(2_000));
      expect(await present()).toBe('cd');
      await cache.set('d', 'x'.repeat(999));
      expect(await cache.stats()).toMatchObject({ evictions: 3, entries: 1, bytes: 1_000 });
    }));

  it('keeps its entries and its bound through a crash', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, { ...THREE, maxEntries: 90 });
      await Promise.all(keysOf(30).map((key) => cache.set(key, key)));
      world.crash('n2');
      await Promise.all(keysOf(30).map((key) => cache.set(key, `${key}!`)));
      await world.sleep(3_000);
      expect(await Promise.all(keysOf(30).map((key) => cache.get(key)))).toEqual(keysOf(30).map((key) => `${key}!`));
      world.crash('n3');
      await world.sleep(3_000);
      await Promise.all(keysOf(300, 'more-').map((key) => cache.set(key, key)));
      expect([await cache.invalidateAll('key-*'), await cache.invalidateAll('*')]).toEqual([0, 90]);
    }));

  it('invalidates by pattern, including the near caches of other nodes', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, { ...THREE, near: { ttl: Infinity } });
      const client = await system.spawn(CacheClient, undefined, { node: 'n2' });
      const keys = ['user:1', 'user:1:cart', 'user:2', 'page.1', 'pageX1'];
      const readAll = () => Promise.all(keys.map((key) => client.ask.get(key)));
      await Promise.all(keys.map((key) => cache.set(key, 'old')));
      await world.sleep(10);
      await readAll();
      await readAll();
      await world.sleep(100);
      expect(await cache.stats()).toMatchObject({ hits: 10, nearHits: 5 });
      await cache.set('user:2', 'new');
      expect([await cache.invalidateAll('user:1*'), await cache.invalidateAll(/\.\d$/g)]).toEqual([2, 1]);
      await world.sleep(10);
      expect(await readAll()).toEqual([undefined, undefined, 'new', undefined, 'old']);
    }));

  it('clears the near caches when a crash loses the entries, so that a later delete is seen', () =>
    simulate(2, async (system, world) => {
      const cache = await start(system, { ...ONE, near: { ttl: Infinity } });
      const client = await system.spawn(CacheClient, undefined, { node: 'n2' });
      await cache.set('key', 'old');
      await world.sleep(10);
      expect(await client.ask.get('key')).toBe('old');
      world.crash('n1');
      await world.sleep(3_000);
      await cache.delete('key');
      await world.sleep(10);
      expect(await client.ask.get('key')).toBeUndefined();
    }));

  it('invalidates the near cache of a thread that is far behind, without waiting for it', () =>
    simulate(2, async (system, world) => {
      const cache = await start(system, { nodes: ['main'], near: { ttl: Infinity } });
      const client = await system.spawn(CacheClient, undefined, { node: 'n2' });
      await cache.set('key', 'old');
      await world.sleep(10);
      expect(await client.ask.get('key')).toBe('old');
      world.pause('n2', 2_000);
      const [topic, megabyte] = [defineTopic<unknown>('flood'), new Array(2 ** 17)];
      expect(() => {
        for (let n = 0; n < 200; n++) system.publish(topic, megabyte);
      }).toThrow(expect.objectContaining({ code: 'TROUPE_MAILBOX_FULL' }));
      for (const key of ['other', 'key']) await cache.set(key, 'new', { timeout: 500 });
      await world.sleep(3_000);
      expect(await client.ask.get('key')).toBe('new');
    }));

  it('acknowledges a write only after its replicas have it', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, THREE);
      await Promise.all(keysOf(30).map((key) => cache.set(key, 'old')));
      for (const node of ['n2', 'n3']) world.pause(node, 80);
      const acknowledged: string[] = [];
      const writes = keysOf(30).map((key) => cache.set(key, 'new').then(() => acknowledged.push(key)));
      await world.sleep(60);
      expect(acknowledged).toEqual([]);
      await Promise.all(writes);
      expect(acknowledged).toHaveLength(30);
    }));

  it('counts a replica that is still receiving its copy toward w', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, { ...THREE, n: 2, w: 2, quorumTimeout: 100 });
      await Promise.all(keysOf(60).map((key) => cache.set(key, 'x'.repeat(100_000))));
      world.pause('n2', 10_000);
      const count = async (key: string): Promise<void> => {
        for (let sum = 1; sum <= 5; sum++) expect(await cache.increment(key)).toBe(sum);
      };
      await Promise.all(keysOf(20, 'count-').map(count));
    }));

  it('rejects a second start under the same name, also on other nodes', () =>
    simulate(2, async (system) => {
      const [first, second] = [start(system, ONE), start(system, { nodes: ['n2'] })];
      expect(await codeOf(second)).toBe('TROUPE_NAME_TAKEN');
      await using cache = await first;
      await cache.set('key', 1);
      expect(await codeOf(start(system, { nodes: ['n2'] }))).toBe('TROUPE_NAME_TAKEN');
      expect(await cache.get('key')).toBe(1);
      await cache.close();
      expect(await (await start(system, { nodes: ['n2'] })).get('key')).toBeUndefined();
    }));

  it('tests, reads many, sets if absent, increments and touches', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, THREE);
      expect(await Promise.all([1, 2, 3].map((value) => cache.setIfAbsent('a', value)))).toEqual([true, false, false]);
      expect([await cache.has('a'), await cache.has('b')]).toEqual([true, false]);
      expect(await Promise.all([2, -0.5].map((by) => cache.increment('b', by, { ttl: 500 })))).toEqual([2, 1.5]);
      expect(await cache.getMany(['b', 'none', 'a', 'b'])).toEqual([1.5, undefined, 1, 1.5]);
      await cache.set('c', 'text', { ttl: 500 });
      expect(await codeOf(cache.increment('c'))).toBe('TROUPE_DHT_INVALID');
      expect(await codeOf(cache.increment('a', Number.MAX_SAFE_INTEGER))).toBe('TROUPE_DHT_INVALID');
      await world.sleep(300);
      await cache.increment('b', 1, { ttl: 5_000 });
      expect([await cache.touch('c', { ttl: 500 }), await cache.touch('none')]).toEqual([true, false]);
      await world.sleep(300);
      expect([await cache.getMany(['a', 'b', 'c']), await cache.setIfAbsent('b', 7)]).toEqual([
        [1, undefined, 'text'],
        true,
      ]);
    }));

  it('applies each increment once, wherever a crash interrupts it', async () => {
    for (let delay = 0; delay < 6; delay++)
      await simulate(3, async (system, world) => {
        const cache = await start(system, THREE);
        const keys = keysOf(12);
        const counting = Promise.all(keys.map((key) => cache.increment(key, 1, { requestId: 'first' })));
        const plain = Promise.all(keys.map((key) => cache.increment(key)));
        await world.sleep(delay);
        world.crash('n1');
        expect([await counting, await plain]).toEqual([keys.map(() => 1), keys.map(() => 2)]);
        const repeated = await Promise.all(keys.map((key) => cache.increment(key, 1, { requestId: 'first' })));
        expect([repeated, await cache.getMany(keys)]).toEqual([keys.map(() => 1), keys.map(() => 2)]);
      });
  });

  it('continues without a member that hangs, and does not use its outdated copies', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, { ...THREE, quorumTimeout: 200 });
      const keys = keysOf(20);
      await Promise.all(keys.map((key) => cache.set(key, 'old')));
      const pausedAt = world.now;
      world.pause('n1', 3_000);
      await Promise.all(keys.map((key) => cache.delete(key)));
      expect(world.now - pausedAt).toBeLessThan(2_000);
      await world.sleep(5_000);
      expect((await cache.getMany(keys)).join('')).toBe('');
    }));

  it('reads, copies and invalidates more data than one message holds', () =>
    simulate(2, async (system, world) => {
      const cache = await start<Uint8Array>(system, { nodes: ['n1', 'n2'] });
      const keys = keysOf(8);
      await Promise.all(keys.map((key) => cache.set(key, new Uint8Array(600_000))));
      for (const node of ['n1', 'n2']) {
        world.crash(node);
        await world.sleep(5_000);
      }
      expect((await cache.getMany(keys)).map((value) => value?.length)).toEqual(keys.map(() => 600_000));
      await Promise.all(keysOf(700, 'x'.repeat(4_000)).map((key) => cache.set(key, new Uint8Array(1))));
      expect([await cache.invalidateAll('*'), (await cache.stats()).entries]).toEqual([708, 0]);
    }));

  it('rejects bad input', () =>
    simulate(3, async (system) => {
      expect(await codeOf(attach(system))).toBe('TROUPE_DHT_NOT_RUNNING');
      for (const options of [
        { ttl: 0 },
        { maxEntries: 2 },
        { processes: ['a'] },
        { nodes: ['n9'] },
        { maxEntries: 1e9 },
        { near: { size: 1 } },
        { storage: { directory: 'cache' } },
      ]) {
        expect(await codeOf(start(system, { ...THREE, ...(options as object) }))).toBe('TROUPE_OPTION_INVALID');
      }
      const cache = await start(system, THREE);
      expect(await codeOf(cache.set('key', 1, { ttl: Number.NaN }))).toBe('TROUPE_OPTION_INVALID');
      expect(await codeOf(cache.invalidateAll(1 as never))).toBe('TROUPE_OPTION_INVALID');
      expect(await codeOf(cache.getMany('key' as never))).toBe('TROUPE_OPTION_INVALID');
      expect(await codeOf(cache.increment('key', Number.NaN))).toBe('TROUPE_OPTION_INVALID');
      expect(await codeOf(cache.setIfAbsent('key', 1, { requestId: 1 as never }))).toBe('TROUPE_OPTION_INVALID');
      expect(await codeOf(cache.get(1 as never))).toBe('TROUPE_DHT_INVALID');
      expect(await codeOf(cache.set('key', 'x'.repeat(VALUE_LENGTH_MAX + 1)))).toBe('TROUPE_DHT_TOO_LARGE');
      expect(await codeOf(cache.getOrLoad('key', () => Symbol()))).toBe('TROUPE_VALUE_REFUSED');
      const writing = cache.set('key', 1);
      await cache.close();
      expect([await codeOf(writing), await codeOf(cache.get('key'))]).toEqual(['resolved', 'TROUPE_DHT_NOT_RUNNING']);
    }));
});

describe('getOrLoad', () => {
  it('loads once for concurrent callers on all nodes', () =>
    simulate(3, async (system, world) => {
      const cache = await start(system, THREE);
      const clients = await Promise.all(THREE.nodes.map((node) => system.spawn(CacheClient, undefined, { node })));
      const values = await Promise.all([
        ...clients.map((client) => client.ask.load({ key: 'key', delay: 300 })),
        ...keysOf(10).map(() => cache.getOrLoad('key', () => world.sleep(300).then(() => 'main'))),
      ]);
      expect(new Set(values).size).toBe(1);
      expect(await cache.stats()).toMatchObject({ loads: 1, misses: 13 });
    }));

  it('caches neither an error nor undefined', () =>
    simulate(1, async (system, world) => {
      const cache = await start(system, ONE);
      const started = world.now;
      expect(await codeOf(cache.getOrLoad('key', () => Promise.reject(new Error('failed'))))).toBe('failed');
      expect(await cache.getOrLoad('key', () => undefined)).toBeUndefined();
      expect(await cache.getOrLoad('key', () => null)).toBeNull();
      expect(await cache.getOrLoad('key', () => 'unused')).toBeNull();
      expect(world.now - started).toBeLessThan(1_000);
    }));

  it('does not store a value whose key was written or invalidated during the load', () =>
    simulate(1, async (system, world) => {
      const cache = await start(system, ONE);
      const slow = ['set', 'deleted', 'matched'].map((key) =>
        cache.getOrLoad(key, () => world.sleep(500).then(() => 'stale')),
      );
      await world.sleep(100);
      await Promise.all([cache.set('set', 'new'), cache.delete('deleted'), cache.invalidateAll('m*')]);
      const later = cache.getOrLoad('deleted', () => 'fresh');
      expect(await Promise.all([...slow, later])).toEqual(['stale', 'stale', 'stale', 'fresh']);
      expect(await Promise.all(['set', 'deleted', 'matched'].map((key) => cache.get(key)))).toEqual([
        'new',
        'fresh',
        undefined,
      ]);
    }));

  it('passes over a loader that hangs, in the same client and in another', () =>
    simulate(2, async (system, world) => {
      const cache = await start(system, { ...ONE, loadTimeout: 300 });
      const client = await system.spawn(CacheClient, undefined, { node: 'n2' });
      for (const key of ['a', 'b']) void cache.getOrLoad(key, () => new Promise(() => {}));
      await world.sleep(20);
      const values = Promise.all([cache.getOrLoad('a', () => 'fresh'), client.ask.load({ key: 'b', delay: 1 })]);
      expect(await Promise.race([values, world.sleep(500)])).toEqual(['fresh', 'n2']);
    }));

  it('stores and shares a value that arrives after loadTimeout', () =>
    simulate(1, async (system, world) => {
      const cache = await start(system, { ...ONE, loadTimeout: 1_000 });
      let loads = 0;
      const load = async (): Promise<number> => {
        const number = ++loads;
        await world.sleep(2_500);
        return number;
      };
      const values = await Promise.all(keysOf(8).map(() => cache.getOrLoad('key', load)));
      expect([values, await cache.get('key')]).toEqual([[1, 2, 3, 1, 1, 1, 1, 1], 1]);
    }));

  it('takes over after loadTimeout if the loading node crashes', () =>
    simulate(2, async (system, world) => {
      const cache = await start(system, { ...ONE, loadTimeout: 1_000 });
      const client = await system.spawn(CacheClient, undefined, { node: 'n2' });
      const lost = codeOf(client.ask.load({ key: 'key', delay: 4_000 }));
      await world.sleep(100);
      world.crash('n2');
      expect([await cache.getOrLoad('key', () => 'main'), await lost]).toEqual(['main', 'TROUPE_NODE_DOWN']);
      expect((await cache.stats()).loads).toBe(2);
    }));
});
