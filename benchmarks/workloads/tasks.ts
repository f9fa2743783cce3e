import { type Bench, timed } from '../harness/outcome.ts';
import { SEQUENCE_STEPS, slug, stepSequence } from './task-functions.ts';
import { rate, type Workload } from './workload.ts';

export const POOL_THREADS = 2;

/** Stateless tasks in a pool of two threads. */
export const TASKS: readonly Workload[] = [
  {
    name: 'small-256',
    about: 'Tasks that turn a title into a slug, with 256 in flight.',
    results: [rate('small-256', 'tasks/s')],
    count: 100_000,
    warmsAfter: 10_000,
  },
  {
    name: 'cpu-10ms',
    about: 'Tasks that compute for about 10 ms each, with 8 in flight.',
    results: [rate('cpu-10ms', 'tasks/s')],
    count: 200,
  },
];

/** A subject's pool, which runs the functions of `task-functions.ts`. */
export interface TaskPool {
  slug(title: string): Promise<string>;
  stepSequence(steps: number): Promise<number>;
  close(): Promise<void>;
}

export function taskWorkloads(open: () => TaskPool | Promise<TaskPool>): Record<string, () => Promise<Bench>> {
  return {
    async 'small-256'() {
      const pool = await open();
      return bench(pool, 256, async (n) => (await pool.slug(`Title ${n}`)) === slug(`Title ${n}`));
    },
    async 'cpu-10ms'() {
      const pool = await open();
      const expected = stepSequence(SEQUENCE_STEPS);
      return bench(pool, 8, async () => (await pool.stepSequence(SEQUENCE_STEPS)) === expected);
    },
  };
}

async function bench(pool: TaskPool, inFlight: number, isRight: (n: number) => Promise<boolean>): Promise<Bench> {
  // A pool may start its threads on demand.
  await Promise.all(Array.from({ length: 32 }, () => pool.stepSequence(SEQUENCE_STEPS)));
  return {
    run(count) {
      let [started, right] = [0, 0];
      const client = async (): Promise<void> => {
        while (started < count) if (await isRight(started++)) right++;
      };
      return timed(
        count,
        () => Promise.all(Array.from({ length: inFlight }, client)),
        () => right,
      );
    },
    close: () => pool.close(),
  };
}
