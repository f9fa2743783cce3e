/** Graphile Worker with its worker in another process. The enqueues of one turn share an `addJobs`. */
import { makeWorkerUtils } from 'graphile-worker';
import type { Bench } from '../harness/outcome.ts';
import { distant } from '../peers/postgres/distant.ts';
import { startJobWorker } from '../peers/postgres/job-worker.ts';
import { startPostgres } from '../peers/postgres/server.ts';
import { DATABASE_DISTANCE, type Job, jobsBench } from '../workloads/queue.ts';

export async function jobsInProcesses(isRemote: boolean): Promise<Bench> {
  const stack = new AsyncDisposableStack();
  const near = stack.adopt(await startPostgres(), (server) => server.close());
  const { url } = isRemote ? stack.use(await distant(near.url, DATABASE_DISTANCE)) : near;
  const program = new URL('./graphile-worker.processes.worker.ts', import.meta.url);
  const { drained } = stack.use(await startJobWorker(program, [url]));
  const utils = stack.adopt(await makeWorkerUtils({ connectionString: url }), (open) => open.release());
  const batch: { identifier: string; payload: Job }[] = [];
  let added: Promise<unknown>;
  function enqueue(payload: Job): Promise<unknown> {
    if (isRemote) return utils.addJob('mail', payload);
    if (batch.push({ identifier: 'mail', payload }) === 1)
      added = Promise.resolve().then(() => utils.addJobs(batch.splice(0)));
    return added;
  }
  return { ...jobsBench({ enqueue, drained }, isRemote ? 1 : undefined), close: () => stack.disposeAsync() };
}
