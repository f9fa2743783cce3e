/** Troupe's queue on PostgreSQL. The producers are a client of the cluster, and the worker process hosts the queue. */
import { type ClusterRole, createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { startNats } from 'troupe/nats/testing';
import { postgres } from 'troupe/postgres';
import { defineQueue, start } from 'troupe/queue';
import type { Bench } from '../harness/outcome.ts';
import { distant } from '../peers/postgres/distant.ts';
import { startJobWorker } from '../peers/postgres/job-worker.ts';
import { startPostgres } from '../peers/postgres/server.ts';
import { DATABASE_DISTANCE, type Job, jobsBench } from '../workloads/queue.ts';

export const Jobs = defineQueue<Job>(import.meta, 'Jobs');

/** @param servers The NATS servers. Without any, PostgreSQL carries the cluster too. */
export async function join(role: ClusterRole, connectionString: string, servers: readonly string[]) {
  const common = { name: 'bench', role };
  const cluster = servers.length > 0 ? nats({ ...common, servers }) : postgres({ ...common, connectionString });
  const system = await createSystem({ nodes: 'inline', logLevel: 'error', cluster });
  return { system, queues: await start(system, { queues: [Jobs], storage: { postgres: { connectionString } } }) };
}

export async function jobsInProcesses(broker: 'postgres' | 'nats', isRemote = false): Promise<Bench> {
  const stack = new AsyncDisposableStack();
  const near = stack.adopt(await startPostgres(), (server) => server.close());
  const { url } = isRemote ? stack.use(await distant(near.url, DATABASE_DISTANCE)) : near;
  const servers = broker === 'nats' ? stack.use(await startNats()).urls : [];
  const program = new URL('./troupe.queue.processes.worker.ts', import.meta.url);
  const { drained } = stack.use(await startJobWorker(program, [url, ...servers]));
  const { system, queues } = await join('client', url, servers);
  stack.use(system);
  return {
    ...jobsBench({ enqueue: (job) => queues.enqueue(Jobs, job), drained }, isRemote ? 1 : undefined),
    close: () => stack.disposeAsync(),
  };
}
