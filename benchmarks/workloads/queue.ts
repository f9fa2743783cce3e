import { type Bench, timed } from '../harness/outcome.ts';
import { rate, type Workload } from './workload.ts';

/** The number of producers, each with one enqueue in flight, and the concurrency of the consumer. */
export const JOBS_IN_FLIGHT = 64;

/** The number of ordering keys in `keyed-jobs-64`. */
export const ORDERING_KEYS = 1_000;

/** The round trip to the database in `enqueue-1-remote`, in milliseconds. */
export const DATABASE_DISTANCE = 2;

export interface Job {
  readonly to: string;
  readonly template: string;
  readonly number: number;
}

/** Durable job queues. */
export const QUEUE: readonly Workload[] = [
  {
    name: 'jobs-64',
    about: `Jobs from ${JOBS_IN_FLIGHT} producers to a consumer with a concurrency of ${JOBS_IN_FLIGHT}, in one process. A job does no work. Its enqueue, its delivery and its completion are each synced to disk.`,
    results: [rate('jobs-64', 'jobs/s')],
    count: 200_000,
    warmsAfter: 20_000,
  },
  {
    name: 'keyed-jobs-64',
    about: `The jobs of \`jobs-64\` on PostgreSQL, with ${ORDERING_KEYS} ordering keys in turn.`,
    results: [rate('keyed-jobs-64', 'jobs/s')],
    count: 50_000,
    warmsAfter: 10_000,
  },
  {
    name: 'jobs-processes-64',
    about: `Jobs that do no work, on one PostgreSQL server. One process has ${JOBS_IN_FLIGHT} producers, and another has the consumer.`,
    results: [rate('jobs-processes-64', 'jobs/s')],
    count: 50_000,
    warmsAfter: 80_000,
  },
  {
    name: 'enqueue-1-remote',
    about: `A producer with one enqueue in flight, and a consumer in another process. Both reach PostgreSQL through a proxy that adds ${DATABASE_DISTANCE} ms to each round trip.`,
    results: [rate('enqueue-1-remote', 'jobs/s')],
    count: 1_000,
    warmsAfter: 1_000,
  },
];

/** A queue with a running consumer. */
export interface JobQueue {
  enqueue(job: Job): Promise<unknown>;
  /** Resolves when the completions of all enqueued jobs are durable, with the number of handler calls so far. */
  drained(total: number): Promise<number>;
}

export function jobsBench({ enqueue, drained }: JobQueue, producers: number = JOBS_IN_FLIGHT): Pick<Bench, 'run'> {
  let enqueued = 0;
  return {
    run(count) {
      const before = enqueued;
      let handled = 0;
      const producer = async (): Promise<void> => {
        while (enqueued < before + count)
          await enqueue({ to: 'ann@example.com', template: 'welcome', number: enqueued++ });
      };
      const work = async (): Promise<void> => {
        await Promise.all(Array.from({ length: producers }, producer));
        handled = await drained(enqueued);
      };
      return timed(count, work, () => handled - before);
    },
  };
}
