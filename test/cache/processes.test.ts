import type { System } from 'troupe';
import { attach, type CacheHandle, type StartOptions, start } from 'troupe/cache';
import { describe, expect, it } from 'vitest';
import { keysOf, kindOf } from '../dht/fixtures/simulate.ts';
import { simulateCluster } from './fixtures/cluster.ts';

const processes = ['a', 'b', 'c'];
const keys = keysOf(40);
const member = (options: StartOptions) => (system: System) =>
  start(system, { processes, quorumTimeout: 300, ...options });
const fill = (value: string) => (cache: CacheHandle) => Promise.all(keys.map((key) => cache.set(key, value)));
const values = async (cache: CacheHandle): Promise<unknown[]> => [...new Set(await cache.getMany(keys))];

describe('a cache across processes', { timeout: 60_000 }, () => {
  it('keeps its entries while processes join, leave, crash and restart', () =>
    simulateCluster([...processes, 'd'], member({ n: 2 }), async (world) => {
      world.kill('d');
      await Promise.all(processes.map(world.whenUp));
      await world.call('a', fill('first'));
      await world.start('d');
      await world.sleep(1_500);
      const shares = await world.call('d', async (cache) => [...(await cache.status()).values()]);
      expect(shares.map((stats) => 'entries' in stats && stats.entries > 0)).toEqual([true, true, true, true]);
      for (const name of processes) await world.restart(name);
      for (const change of [() => world.stop('d'), () => world.kill('b')]) {
        await change();
        await world.sleep(1_500);
        expect(await world.call('c', values)).toEqual(['first']);
      }
    }));

  it('answers only on the side of the majority, and returns no replaced value after losing that side', () =>
    simulateCluster(processes, member({}), async (world) => {
      await Promise.all(processes.map(world.whenUp));
      await world.call('a', fill('old'));
      world.partition(['a'], 8_000);
      await world.call('b', fill('new'));
      expect(await world.call('a', (cache) => kindOf(values(cache)))).toBe('unavailable');
      world.kill('b');
      world.kill('c');
      await world.start('b');
      await world.sleep(6_000);
      expect(await world.call('a', values)).toEqual([undefined]);
    }));

  it('invalidates the near cache of a process without a member, or expires it if the invalidation is lost', () => {
    const options = { near: { ttl: 1_000 } };
    const open = async (system: System, name: string) => {
      if (name !== 'client') await member(options)(system);
      let handle: Promise<CacheHandle> | undefined;
      return () => (handle ??= attach(system));
    };
    return simulateCluster([...processes, 'client'], open, async (world) => {
      const set = (value: string) => world.call('a', async (cache) => (await cache()).set('key', value));
      const get = () =>
        world.call('client', async (cache) =>
          (await cache()).get('key', { timeout: 100 }).catch((error) => error.kind),
        );
      await Promise.all(world.processes.map(world.whenUp));
      for (const value of ['first', 'second']) {
        await set(value);
        await world.sleep(100);
        expect(await get()).toBe(value);
      }
      world.partition(['client'], 3_000);
      await set('third');
      expect(await get()).toBe('second');
      await world.sleep(1_000);
      expect(await get()).toBe('timeout');
    });
  });

  it('uses the new options when a process starts its member again', () =>
    simulateCluster(
      ['a'],
      async (system) => system,
      async (world) => {
        await world.whenUp('a');
        await world.call('a', async (system) => {
          await (await start(system, { processes: ['a'] })).close();
          const cache = await start(system, { processes: ['a'], ttl: 100 });
          await cache.set('key', 1);
          await world.sleep(200);
          expect(await cache.get('key')).toBeUndefined();
        });
      },
    ));

  it("leaves a cache on a process's own threads private", () =>
    simulateCluster(
      ['a', 'b'],
      async (system, name) => {
        expect(await kindOf(member({ near: { ttl: Infinity } })(system))).toBe('invalid');
        await (await start(system, { nodes: ['main'], local: true })).set(name, true);
        return system;
      },
      async (world) => {
        await Promise.all(world.processes.map(world.whenUp));
        expect(await world.call('b', async (system) => (await attach(system)).getMany(['a', 'b']))).toEqual([
          undefined,
          true,
        ]);
      },
    ));
});
