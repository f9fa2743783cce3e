import { type Bench, timed } from '../harness/outcome.ts';
import { rate, type Workload } from './workload.ts';

/** The number of clients in `durable-cycle-64`. Each has its own key. */
export const LOCK_CLIENTS = 64;
export const LOCK_TTL = 10_000;

/** A cycle acquires a free lock and releases it. */
export const LOCK: readonly Workload[] = [
  {
    name: 'redis-cycle',
    about: 'Lock cycles, one at a time, on one Redis server without persistence.',
    results: [rate('redis-cycle', 'cycles/s')],
    count: 50_000,
    warmsAfter: 10_000,
  },
  {
    name: 'durable-cycle-64',
    about: `Lock cycles of ${LOCK_CLIENTS} clients on ${LOCK_CLIENTS} keys, on three members that sync to disk.`,
    results: [rate('durable-cycle-64', 'cycles/s')],
    count: 200_000,
    warmsAfter: 100_000,
  },
];

/**
 * Runs cycles from several clients concurrently.
 *
 * @param cycle resolves to whether the store confirmed both the grant and the release
 */
export function cycleBench(clients: number, cycle: (key: string, client: number) => Promise<boolean>): Bench {
  return {
    run(count) {
      let started = 0;
      let confirmed = 0;
      const runClient = async (_: unknown, client: number): Promise<void> => {
        const key = `key-${client}`;
        while (started++ < count) if (await cycle(key, client)) confirmed++;
      };
      return timed(
        count,
        () => Promise.all(Array.from({ length: clients }, runClient)),
        () => confirmed,
      );
    },
  };
}
