/**
 * The compute pool: worker threads for stateless tasks, shared by all nodes of a system. One pool is cheaper than one
 * per node, and it keeps long computations off the nodes' event loops. It is built on piscina, which is loaded when the
 * first task arrives. Tasks and results are encoded (see `work.ts` in @troupe/actors), so they follow the same value
 * rules as messages.
 */

import { setImmediate } from 'node:timers';
import {
  actorError,
  type ComputePool,
  type Logger,
  mustHaveOnly,
  optionInvalid,
  plainError,
  type WorkBytes,
  type WorkOrder,
} from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import type PQueue from 'p-queue';
import type { Piscina } from 'piscina';
import { safeLogger } from '../host/log.ts';
import { keepGenericWrappers } from '../runtime/generic-wrappers.ts';
import { isCommonJs } from '../runtime/import-module.ts';
import { COMPUTE_TASK, COMPUTE_WORKER } from '../worker-urls.ts';

/** Options for the pool of threads that runs compute tasks. */
export interface ComputePoolOptions {
  /**
   * The maximum number of threads.
   *
   * @default the number of CPU cores
   */
  readonly threads?: number;
  /**
   * The maximum number of tasks waiting for a thread. Further tasks fail with `TROUPE_COMPUTE_FULL`.
   *
   * @default 4_096
   */
  readonly queueMax?: number;
}

const ENTRY = isCommonJs ? COMPUTE_TASK : COMPUTE_WORKER;
const { isArrayBuffer } = process.getBuiltinModule('node:util').types;
const QUEUE_MAX_DEFAULT = 4_096;
/** How long a thread may be idle before it is stopped, in milliseconds. */
const IDLE = 10_000;

interface Threads {
  readonly pool: Piscina;
  /**
   * Limits concurrency to `threadsMax`. Tasks queued inside piscina would wait for existing threads instead of new
   * ones.
   */
  readonly tasks: PQueue;
  /** The error that left the pool permanently without threads. */
  failure: unknown;
}

export class PiscinaPool implements ComputePool {
  private readonly threadsMax: number;
  private readonly queueMax: number;
  private readonly log: Logger;
  private threads: Promise<Threads> | undefined = undefined;
  private isClosed = false;

  /** @throws TROUPE_OPTION_INVALID */
  constructor(cores: number, options: ComputePoolOptions = {}, log: Logger) {
    mustHaveOnly('compute', options, ['threads', 'queueMax']);
    this.threadsMax = positive('compute.threads', options.threads ?? cores);
    this.queueMax = positive('compute.queueMax', options.queueMax ?? QUEUE_MAX_DEFAULT);
    this.log = safeLogger(log);
  }

  async run(order: WorkOrder, signal: AbortSignal): Promise<WorkBytes> {
    let threads: Threads | undefined;
    try {
      threads = await (this.threads ??= this.start());
      if (this.isClosed) throw stopped();
      const { pool, tasks } = threads;
      if (tasks.size >= this.queueMax) throw this.full(order.name);
      return await tasks.add(() => pool.run(order, { signal, transferList: order.moved.filter(isArrayBuffer) }), {
        signal,
      });
    } catch (thrown) {
      if (this.isClosed) throw stopped();
      if (signal.aborted || isTroupeError(thrown)) throw thrown;
      const error = threads?.failure ?? thrown;
      throw actorError(
        'TROUPE_COMPUTE_LOST',
        `The thread running task '${order.name}' exited before the task finished: ${plainError(error).message}`,
        { task: order.name, url: order.url },
        error,
      );
    }
  }

  /** Terminates all threads, including those that are running a task. */
  async close(): Promise<void> {
    this.isClosed = true;
    const threads = await this.threads?.catch(() => undefined);
    if (threads !== undefined) await end(threads);
  }

  private async start(): Promise<Threads> {
    try {
      // Leave the handler that submitted the first task, or the imports would count as a slow message.
      await new Promise((resolve) => setImmediate(resolve));
      const [{ Piscina: Pool }, { default: Queue }] = await Promise.all([import('piscina'), import('p-queue')]);
      keepGenericWrappers();
      const pool = new Pool({
        filename: ENTRY.href,
        name: 'work',
        minThreads: 1,
        maxThreads: this.threadsMax,
        idleTimeout: IDLE,
        // With atomics, a thread blocks between tasks. Work that a task left running would freeze, then fail the next
        // task.
        atomics: 'disabled',
      });
      const threads: Threads = { pool, tasks: new Queue({ concurrency: this.threadsMax }), failure: undefined };
      pool.on('error', (error) => this.onIdleEnd(threads, error));
      return threads;
    } catch (error) {
      // Let the next task try again.
      this.threads = undefined;
      throw error;
    }
  }

  /**
   * Handles a thread that exited with no task, either during startup or because of work that an earlier task left
   * running.
   */
  private onIdleEnd(threads: Threads, error: unknown): void {
    this.log.warn({ err: error }, 'an idle compute pool thread exited');
    if (threads.pool.threads.length > 0 || this.isClosed) return;
    // piscina does not replace the last thread, so queued tasks would wait forever.
    threads.failure = error;
    this.threads = undefined;
    void end(threads);
  }

  private full(task: string): Error {
    const { queueMax, threadsMax } = this;
    return actorError(
      'TROUPE_COMPUTE_FULL',
      `Cannot run task '${task}': ${queueMax} tasks are already waiting for the compute pool's ${threadsMax} threads. Await some tasks before submitting more, or raise compute.queueMax.`,
      { task, queueMax, threads: threadsMax },
    );
  }
}

/** Clears the queue first, so that waiting tasks do not start new threads. */
function end({ pool, tasks }: Threads): Promise<void> {
  tasks.clear();
  return pool.destroy();
}

function positive(option: string, value: number): number {
  if (Number.isInteger(value) && value > 0) return value;
  throw optionInvalid(option, 'a positive integer', value);
}

const stopped = (): Error =>
  actorError('TROUPE_STOPPED', 'Cannot run a compute task: the system is stopping or has stopped.');
