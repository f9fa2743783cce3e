/**
 * Keeps an uncaught error of one task's leftover work, such as a timer, from failing another task on the same thread.
 * The thread reports the error instead of exiting. The pool replaces it once the running task has finished.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { clearTimeout, setTimeout } from 'node:timers';
import { parentPort } from 'node:worker_threads';
import { type Milliseconds, plainError } from '@troupe/actors';

/** The message that a thread posts to its pool. */
export interface LateErrorReport {
  readonly troupeLateError: Error;
  /** The task that left the work running, if it is known. */
  readonly task: string | undefined;
}

/**
 * How long the running task may still take. It may depend on the callback that threw, for example through a connection
 * that an earlier task opened, and would then never finish.
 */
const GRACE: Milliseconds = 30_000;

interface TaskRun {
  /** Undefined for an import. */
  readonly name: string | undefined;
  hasFailed: boolean;
  grace: NodeJS.Timeout | undefined;
}

export class LateErrors {
  private readonly context = new AsyncLocalStorage<TaskRun>();
  private running: TaskRun | undefined = undefined;
  private hasReported = false;
  private readonly onReported: () => void;

  constructor(onReported: () => void) {
    this.onReported = onReported;
    process.on('uncaughtException', (error) => {
      // An application with its own listener has chosen to continue.
      if (process.listenerCount('uncaughtException') === 1 && !this.report(error)) throw error;
    });
  }

  /** Enters an async context that identifies a task or an import, which counts as running until `end`. */
  begin(name: string | undefined): void {
    this.context.enterWith((this.running = { name, hasFailed: false, grace: undefined }));
  }

  end(): void {
    if (this.hasReported) clearTimeout(this.running?.grace);
    this.running = undefined;
  }

  /** Reports an uncaught error to the pool. @returns false if it belongs to the running task, which must then fail */
  report(error: unknown): boolean {
    const { running } = this;
    const origin = this.context.getStore();
    if (running !== undefined) {
      // An unhandled rejection comes here again as an exception, without its async context.
      running.hasFailed ||= origin === running;
      if (running.hasFailed) return false;
      running.grace ??= this.context.run(running, () => setTimeout(rethrow, GRACE, error));
    }
    if (!this.hasReported)
      parentPort?.postMessage({ troupeLateError: plainError(error), task: origin?.name } satisfies LateErrorReport);
    this.hasReported = true;
    this.onReported();
    return true;
  }
}

function rethrow(error: unknown): never {
  throw error;
}
