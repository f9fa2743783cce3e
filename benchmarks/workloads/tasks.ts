import { type Bench, timed } from '../harness/outcome.ts';
import { fingerprint, REAL_VALUES, type RealValue } from './real-values.ts';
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
  realTasks('real-json', 'the parsed package.json files'),
  realTasks('real-text', 'the READMEs'),
];

function realTasks(name: string, values: string): Workload {
  return {
    name,
    about: `Tasks that receive and return ${values} of the checkout's dependencies, with 16 in flight.`,
    results: [rate(name, 'tasks/s')],
    count: 50_000,
    warmsAfter: 20_000,
  };
}

/** A subject's pool, which runs the functions of `task-functions.ts`. */
export interface TaskPool {
  slug(title: string): Promise<string>;
  stepSequence(steps: number): Promise<number>;
  identity(value: RealValue): Promise<RealValue>;
  close(): Promise<void>;
}

/** Adapts a pool with piscina's interface, whose threads load a module that exports those functions. */
export function namedTaskPool(pool: {
  run(input: unknown, options: { name: string }): Promise<any>;
  destroy(): Promise<void>;
}): TaskPool {
  return {
    slug: (title) => pool.run(title, { name: 'slug' }),
    stepSequence: (steps) => pool.run(steps, { name: 'stepSequence' }),
    identity: (value) => pool.run(value, { name: 'identity' }),
    close: () => pool.destroy(),
  };
}

export function taskWorkloads(open: () => TaskPool | Promise<TaskPool>): Record<string, () => Promise<Bench>> {
  const real = async (values: readonly RealValue[]): Promise<Bench> => {
    const pool = await open();
    return bench(pool, 16, async (n) => {
      const value = values[n % values.length] as RealValue;
      return fingerprint(await pool.identity(value)) === fingerprint(value);
    });
  };
  return {
    ...Object.fromEntries(Object.entries(REAL_VALUES).map(([name, read]) => [name, () => real(read())])),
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
