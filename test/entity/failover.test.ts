/** Tests when shards move between processes, on the simulated broker. All times are virtual. */

import { describe, expect, it } from 'vitest';
import { failures, type Name, shardsOf, simulate, timeUntilServed, type World } from './fixtures/cluster.sim.ts';

const EVICT_AFTER = 10_000;
const STORES = ['database', 'raft'] as const;

/** Blocks a process's traffic without closing its connections. */
const cut = (world: World, name: Name): void => world.broker.slow(name, 1_000_000);

/** Makes calls through all processes for a time, so that each of them suspects a process that does not answer. */
async function callFor(world: World, ticks: number): Promise<void> {
  const end = world.now + ticks;
  const client = async (name: Name): Promise<void> => {
    while (world.now < end) await Promise.all([failures(world, name, 1_000), world.sleep(500)]);
  };
  await Promise.all(world.processes.map(client));
}

describe('the shards of a killed process', { timeout: 60_000 }, () => {
  it.each([
    { store: 'database', jetStream: true, limit: 0.1 },
    { store: 'database', jetStream: false, limit: 0.1 },
    { store: 'raft', jetStream: true, limit: 0.3 },
  ] as const)('move within $limit of evictAfter: $store, JetStream $jetStream', ({ store, jetStream, limit }) =>
    simulate({ store, nodes: { a: 1, c: 1 }, broker: { jetStream } }, async (world) => {
      for (const victim of world.processes) {
        const caller = victim === 'a' ? 'b' : 'a';
        expect(await failures(world, caller)).toEqual([]);
        world.kill(victim);
        const time = await timeUntilServed(world, caller);
        expect(time).toBeLessThan(limit * EVICT_AFTER);
        await world.start(victim);
        await world.sleep(3_000);
      }
    }),
  );

  it('take the calls that begin after the move, from every host', () =>
    simulate({ store: 'database' }, async (world, claims) => {
      await Promise.all([failures(world, 'a'), failures(world, 'b')]);
      claims.length = 0;
      world.kill('c');
      while (new Set(claims).size < 2) await world.sleep(20);
      expect(await Promise.all([failures(world, 'a'), failures(world, 'b')])).toEqual([[], []]);
    }));

  it('move without any call, before the eviction', () =>
    simulate({ store: 'database' }, async (world) => {
      world.kill('c');
      await world.sleep(0.3 * EVICT_AFTER);
      const [a, b] = [await shardsOf(world, 'a'), await shardsOf(world, 'b')];
      expect((a['main'] ?? 0) + (b['main'] ?? 0)).toBe(256);
      await world.start('c');
    }));
});

it('reaches a worker that was removed and added again, without a failed call', { timeout: 60_000 }, () =>
  simulate({ store: 'database', nodes: { c: 1 } }, async (world) => {
    expect(await failures(world, 'a')).toEqual([]);
    await world.call('c', async ({ system }) => {
      await system.removeNode('n1');
      await system.addNode('n1');
    });
    for (const end = world.now + 300; world.now < end;) expect(await failures(world, 'a')).toEqual([]);
  }),
);

it('sends no call to a worker that has used up its restarts', { timeout: 60_000 }, () =>
  simulate({ store: 'database', nodes: { c: [{ name: 'n1', restarts: 0 }, { name: 'n2' }] } }, async (world) => {
    expect(await failures(world, 'a')).toEqual([]);
    await world.call('c', ({ system }) => system.kill('n1'));
    await world.sleep(1_000);
    expect(await failures(world, 'a')).toEqual([]);
  }),
);

describe('no shard moves', { timeout: 60_000 }, () => {
  const restartBroker = (downFor: number) => (world: World) => {
    world.broker.stop();
    world.after(downFor, () => world.broker.start());
  };
  const faults: Record<string, [length: number, inject: (world: World) => void]> = {
    'the broker restarts': [1_000, restartBroker(1_000)],
    'the broker returns after the longest backoff was reached': [25_000, restartBroker(25_000)],
    'a process pauses for two seconds': [2_000, (world) => world.pause('c', 2_000)],
    'the connections of a process break': [0, (world) => world.broker.disconnect('c')],
    'the server of a process is out of the NATS cluster': [4_000, (world) => world.partition(['c'], 4_000)],
  };

  it.each(Object.keys(faults))('when %s', (name) =>
    simulate({ store: 'database', nodes: { c: 2 } }, async (world, claims) => {
      const [length, inject] = faults[name] as (typeof faults)[string];
      claims.length = 0;
      inject(world);
      await callFor(world, length + 6_000);
      expect([await failures(world, 'a'), claims]).toEqual([[], []]);
    }),
  );
});

describe('a process that is cut off but reaches the store', { timeout: 60_000 }, () => {
  const LENGTH = 25_000;
  const split = (world: World): void => world.partition(['c'], LENGTH);

  it.each([
    { fault: 'its connection', jetStream: true },
    { fault: 'its connection', jetStream: false },
    { fault: 'its server', jetStream: true },
    { fault: 'its server', jetStream: false },
  ])('leaves the shards to the others: $fault, JetStream $jetStream', ({ fault, jetStream }) =>
    simulate({ store: 'database', broker: { jetStream } }, async (world, claims) => {
      const [before, end] = [await shardsOf(world, 'c'), world.now + LENGTH];
      claims.length = 0;
      if (fault === 'its server') split(world);
      else cut(world, 'c');
      expect(await timeUntilServed(world, 'a')).toBeLessThan(EVICT_AFTER + 3_000);
      while (world.now < end - 2_000) {
        await failures(world, 'c', 1_000);
        expect(await failures(world, 'a')).toEqual([]);
      }
      expect(claims).not.toContain('c');
      world.broker.slow('c', 0);
      await world.sleep(15_000);
      expect([await failures(world, 'c'), await shardsOf(world, 'c')]).toEqual([[], before]);
    }),
  );

  it('still moves its own shards to a restarted worker', () =>
    simulate({ store: 'database', nodes: { c: 1 } }, async (world) => {
      const before = await shardsOf(world, 'c');
      world.broker.stop();
      await world.sleep(6_000);
      await world.call('c', ({ system }) => system.kill('n1'));
      await world.sleep(2_000);
      expect(await shardsOf(world, 'c')).toEqual(before);
    }));
});

describe('while JetStream is down', { timeout: 60_000 }, () => {
  it.each(STORES)('the shards of an unresponsive process move: %s', (store) =>
    simulate({ store }, async (world) => {
      world.broker.setJetStream(false);
      cut(world, 'c');
      expect(await timeUntilServed(world, 'a')).toBeLessThan(EVICT_AFTER + 3_000);
      world.broker.slow('c', 0);
    }),
  );

  it('a process that the view does not list gets its shards', () =>
    simulate({ store: 'database' }, async (world) => {
      const before = await shardsOf(world, 'c');
      await world.stop('c');
      world.broker.setJetStream(false);
      await world.start('c');
      await world.sleep(3_000);
      expect([await failures(world, 'c'), await shardsOf(world, 'c')]).toEqual([[], before]);
    }));
});

describe('a worker without a connection', { timeout: 60_000 }, () => {
  it.each(STORES)('leaves its shards to the other processes: %s', (store) =>
    simulate({ store, nodes: { c: 1 }, broker: { maxConnections: 3 } }, async (world) => {
      expect([await failures(world, 'a'), await failures(world, 'c'), await shardsOf(world, 'c')]).toEqual([
        [],
        [],
        {},
      ]);
    }),
  );

  it('leaves its shards to the other workers, until it connects', () =>
    simulate({ store: 'database', nodes: { c: 2 }, broker: { maxConnections: 4 } }, async (world) => {
      expect(await failures(world, 'a')).toEqual([]);
      expect(Object.keys(await shardsOf(world, 'c'))).toHaveLength(1);
      await world.stop('b');
      await world.sleep(5_000);
      expect(Object.keys(await shardsOf(world, 'c'))).toHaveLength(2);
    }));
});
