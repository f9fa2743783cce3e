/** Troupe's queue with default settings. The queue, its producers and its consumer share one thread. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { defineQueue, type StartOptions, start } from 'troupe/queue';
import type { Bench } from '../harness/outcome.ts';
import { startPostgres } from '../peers/postgres/server.ts';
import { JOBS_IN_FLIGHT, type Job, jobsBench, ORDERING_KEYS } from '../workloads/queue.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare } from './subject.ts';

const Jobs = defineQueue<Job>(import.meta, 'Jobs');

export const queue: Readonly<Record<string, Prepare>> = {
  'jobs-64': () => {
    const { folder: directory, remove } = scratch();
    return prepare({ directory }, false, remove);
  },
};

export async function postgresJobs(hasKeys: boolean): Promise<Bench> {
  const { url, close } = await startPostgres();
  return await prepare({ postgres: { connectionString: url } }, hasKeys, close);
}

async function prepare(storage: StartOptions['storage'], hasKeys: boolean, cleanUp: () => unknown): Promise<Bench> {
  const system = await createSystem({ nodes: 'inline', logLevel: 'error' });
  const queues = await start(system, { queues: [Jobs], storage });
  let handled = 0;
  queues.consume(Jobs, async () => void handled++, { concurrency: JOBS_IN_FLIGHT });
  return {
    ...jobsBench({
      enqueue: (job) => queues.enqueue(Jobs, job, hasKeys ? { orderingKey: `user-${job.number % ORDERING_KEYS}` } : {}),
      async drained(total) {
        while (handled < total || (await queues.stats(Jobs)).depth > 0) await sleep(1);
        return handled;
      },
    }),
    async close() {
      await queues.close();
      await system[Symbol.asyncDispose]();
      await cleanUp();
    },
  };
}
