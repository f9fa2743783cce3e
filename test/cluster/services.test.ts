/** Locks, sagas and the cache while JetStream is down and one of three processes is unreachable. All times are virtual. */

import { createSystem } from 'troupe';
import * as cache from 'troupe/cache';
import * as lock from 'troupe/lock';
import { nats } from 'troupe/nats';
import * as saga from 'troupe/saga';
import { RandomChooser, runProcesses, type SimulatedProcess } from 'troupe/sim';
import { expect, it } from 'vitest';

const Doubling = saga.defineSaga(
  import.meta,
  'Doubling',
  saga.steps<number>().step('double', { action: ({ data }) => 2 * data }),
);

/** Resolves with a function that uses every service, on members that run on a worker. */
async function main({ name }: SimulatedProcess) {
  const system = await createSystem({
    nodes: 1,
    cluster: nats({ servers: 'nats.invalid', name: 'shop', process: name }),
  });
  const placement = { processes: ['a', 'b', 'c'], node: 'n1' };
  const [locks, sagas, entries] = await Promise.all([
    lock.start(system, { ...placement, storage: { directory: 'locks', create: true } }),
    saga.start(system, { saga: Doubling, ...placement, storage: { directory: 'sagas', create: true } }),
    cache.start<number>(system, placement),
  ]);
  return async (value: number, timeout: number): Promise<unknown[]> => {
    await using _held = await locks.lock(name, { timeout });
    await entries.set(name, value, { timeout });
    return [(await sagas.run(value, { timeout })).status, await entries.get(name, { timeout })];
  };
}

it.each(['a', 'b', 'c'] as const)(
  'continue without %s, although it keeps calling',
  { timeout: 60_000 },
  async (away) => {
    const results: unknown[] = [];
    const caller = away === 'a' ? 'b' : 'a';
    const { violation } = await runProcesses(
      {
        name: 'services',
        processes: { a: main, b: main, c: main },
        faults: false,
        safetyTicks: 100_000,
        async run(world) {
          for (const name of world.processes) await world.whenUp(name);
          await world.call(away, (use) => use(0, 10_000));
          world.broker.setJetStream(false);
          world.broker.slow(away, 1_000_000);
          await world.call(caller, (use) => use(0, 20_000));
          for (let value = 1; value <= 4; value++) {
            await world.call(away, (use) => use(value, 1_000)).catch(() => {});
            results.push(await world.call(caller, (use) => use(value, 1_000)));
          }
        },
      },
      new RandomChooser(0),
    );
    expect(violation?.message).toBeUndefined();
    expect(results).toEqual([1, 2, 3, 4].map((value) => ['completed', value]));
  },
);
