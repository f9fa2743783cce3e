/** The errors with which the pool rejects tasks. */

import { actorError, type Milliseconds, plainError } from '@troupe/actors';
import type { TaskCall } from '@troupe/actors/host';
import { LOAD_TIMEOUT } from '../host/node-thread.ts';
import type { PoolSettings } from './pool-options.ts';

/** The least time that a thread gets in each phase. `idle` is any time outside the other three. */
const LIMIT_MIN = { start: LOAD_TIMEOUT, import: LOAD_TIMEOUT, run: 0, idle: 1_000 } as const;

/** The reason for terminating a thread that has exceeded a time limit. */
export class Hang extends Error {
  readonly phase: keyof typeof LIMIT_MIN;
  readonly limit: Milliseconds;

  constructor(phase: Hang['phase'], limit: Milliseconds) {
    super(`The thread was blocked for ${limit} ms (phase: ${phase}), so it was terminated.`);
    this.phase = phase;
    this.limit = limit;
  }

  static limitOf(phase: Hang['phase'], hangTimeout: Milliseconds): Milliseconds {
    return Math.max(LIMIT_MIN[phase], hangTimeout);
  }
}

/** Creates the error of a task whose thread has ended because of `cause`. */
export function lost(call: TaskCall, cause: unknown, { resourceLimits }: PoolSettings): Error {
  const { name, url } = call;
  const data = { task: name, url };
  if (cause instanceof Hang)
    return actorError('TROUPE_COMPUTE_LOST', hangMessage(call, cause), { ...data, option: 'hangTimeout' });
  if (resourceLimits !== undefined && (cause as { code?: unknown } | null)?.code === 'ERR_WORKER_OUT_OF_MEMORY') {
    const message = `The thread running task '${name}' ran out of memory. Raise compute.resourceLimits (${JSON.stringify(resourceLimits)}), or reduce the task's memory use.`;
    return actorError('TROUPE_COMPUTE_LOST', message, { ...data, option: 'resourceLimits' }, cause);
  }
  const message = `The thread running task '${name}' exited before the task finished: ${plainError(cause).message}`;
  return actorError('TROUPE_COMPUTE_LOST', message, data, cause);
}

function hangMessage({ name, url, hangTimeout }: TaskCall, { phase, limit }: Hang): string {
  const option = hangTimeout === undefined ? 'compute.hangTimeout' : "the call's hangTimeout";
  if (phase === 'run')
    return `Task '${name}' ran for ${limit} ms, so its thread was terminated. Raise ${option}, or split the task.`;
  const blocker = {
    start: 'Code that runs when a thread starts, such as a module given to --import,',
    import: `The import of ${url}`,
    idle: 'Work that a finished task left running',
  }[phase];
  return `${blocker} blocked the thread of task '${name}' for ${limit} ms, so the thread was terminated. Correct that code, or raise ${option}.`;
}

export const full = (task: string, waiting: number, { queueMax, threads }: PoolSettings): Error =>
  actorError(
    'TROUPE_COMPUTE_FULL',
    `Cannot run task '${task}': ${waiting} tasks are already waiting for the compute pool's ${threads} threads. Await some tasks before submitting more, or raise compute.queueMax.`,
    { task, queueMax, threads },
  );

export const stopped = (): Error =>
  actorError('TROUPE_STOPPED', 'Cannot run a compute task: the system is stopping or has stopped.');
