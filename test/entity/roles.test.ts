/** Hosts and clients with generated names, in simulated processes that share a store. All times are virtual. */

import { memoryStore } from '@troupe/entity/extension';
import { createSystem } from 'troupe';
import * as durable from 'troupe/durable';
import { nats } from 'troupe/nats';
import type { ProcessWorld } from 'troupe/sim';
import { expect, it } from 'vitest';
import { Cart, Emails, SHOP, Stock } from '../durable/shop.fixture.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';

const SHARDS = Array.from({ length: 256 }, (_, shard) => shard);

async function start(name: string, storage: ReturnType<typeof memoryStore>) {
  const role = name.startsWith('host') ? 'host' : 'client';
  const system = await createSystem({
    cluster: nats({ servers: 'nats.invalid', name: 'shop', role }),
  });
  return { system, queues: (await durable.start(system, { ...SHOP, storage })).queues };
}

type World = ProcessWorld<Record<string, Awaited<ReturnType<typeof start>>>, unknown>;

function simulate(
  names: string[],
  run: (world: World, epochs: () => Promise<readonly number[]>) => Promise<void>,
  seed = 0,
) {
  const store = memoryStore();
  const processes = replicas(names, ({ name }: { name: string }) => start(name, store));
  return simulateProcesses({ processes, seed }, async (world) => {
    await allUp(world);
    await world.sleep(3_000);
    await run(world, () => store.epochs(SHARDS));
  });
}

const take = (world: World, name: string, key: string) =>
  world.call(name, ({ system }) => system.entity(Stock, key).ask.take());

it('a client uses every service, and moves no shard when it stops, starts or crashes', async () => {
  await simulate(['host', 'web'], async (world, epochs) => {
    await world.call('web', ({ system }) => system.entity(Cart, 'ann').ask.checkOut(0));
    await world.sleep(1_000);
    const before = world.now;
    await world.stop('web');
    await world.start('web');
    expect(await world.call('web', ({ queues }) => queues.stats(Emails))).toMatchObject({ depth: 2 });
    expect(world.now - before).toBeLessThan(1_000);
    await world.kill('web');
    await world.sleep(15_000);
    expect([await take(world, 'host', 'tea'), new Set(await epochs())]).toEqual([2, new Set([1])]);
  });
});

it('a client without a host names the cause, and waits for the next host', async () => {
  await simulate(['host', 'web'], async (world) => {
    await take(world, 'web', 'tea');
    await world.stop('host');
    await expect(take(world, 'web', 'tea')).rejects.toThrow(/had no effect.*role 'host'/);
    const { parts } = await world.call('web', ({ system }) => system.health());
    expect(parts.find(({ type }) => type === 'shards')).toMatchObject({
      state: 'degraded',
      reason: expect.stringContaining("role 'host'"),
    });
    expect((await Promise.all([take(world, 'web', 'tea'), world.start('host')]))[0]).toBe(2);
  });
});

it('health reports no shard without an owner once a move has ended', async () => {
  await simulate(['host-1', 'host-2'], async (world) => {
    await world.stop('host-2');
    await world.start('host-2');
    await world.sleep(500);
    const { parts } = await world.call('host-1', ({ system }) => system.health());
    expect(parts.find(({ type }) => type === 'shards')).toMatchObject({ state: 'ok' });
  });
});

it.each([[['host']], [['host-1', 'host-2']]])(
  'no call of a client fails while %j restart under new names',
  async (hosts) => {
    await simulate([...hosts, 'web'], async (world) => {
      const calls: Promise<unknown>[] = [];
      let isDone = false;
      const calling = (async () => {
        for (; !isDone; await world.sleep(2)) calls.push(take(world, 'web', `${calls.length}`).catch(String));
      })();
      for (const host of hosts) {
        await world.sleep(50);
        await world.stop(host);
        await world.start(host);
      }
      isDone = true;
      await calling;
      expect(new Set(await Promise.all(calls))).toEqual(new Set([1]));
    });
  },
);

it('a new host does not take the shards of a host whose thread is blocked for a second', async () => {
  await simulate(['host-1', 'host-2'], async (world, epochs) => {
    await world.stop('host-2');
    await world.sleep(2_000);
    const before = await epochs();
    void world.pause('host-1', 1_200);
    const starting = world.start('host-2');
    await world.sleep(1_000);
    expect(await epochs()).toEqual(before);
    await starting;
  });
});
