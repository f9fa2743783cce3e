/** The worker process of the workload `jobs-processes-64`. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { serving, started } from '../nats/processes.ts';

export interface JobWorker extends AsyncDisposable {
  /** See `JobQueue.drained`. */
  drained(total: number): Promise<number>;
}

/** Starts a program that calls `serveJobs`. */
export async function startJobWorker(program: URL, args: readonly string[]): Promise<JobWorker> {
  const child = fork(program, args);
  await started(child);
  return {
    async drained(total) {
      child.send(total);
      return (await once(child, 'message'))[0];
    },
    async [Symbol.asyncDispose]() {
      if (child.kill('SIGKILL')) await once(child, 'exit');
    },
  };
}

/** @param isEmpty Resolves with whether the database has no unfinished job. */
export function serveJobs(handled: () => number, isEmpty: () => Promise<boolean>): void {
  process.on('message', async (total: number) => {
    while (handled() < total || !(await isEmpty())) await sleep(1);
    process.send?.(handled());
  });
  serving();
}
