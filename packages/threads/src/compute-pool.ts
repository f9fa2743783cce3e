/**
 * The compute pool: threads for stateless work, shared by all nodes of a system, as many as there are cores. One pool costs
 * less than one a node, and work that takes long leaves the nodes' loops alone. piscina runs it; it is loaded and started
 * with the first task. Orders and outcomes are bytes here (see `work.ts` in actors), so values keep the rules of messages.
 */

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
import { totalLogger } from './log.ts';

export interface ComputePoolOptions {
  /** Threads. Default: as many as there are cores. */
  readonly threads?: number;
  /** Tasks that may wait for a thread; one more is refused. Default 4,096. */
  readonly queueMax?: number;
}

const QUEUE_MAX_DEFAULT = 4_096;
/** A thread that has nothing to do for so long is let go. Milliseconds. */
const IDLE = 10_000;

interface Threads {
  readonly pool: Piscina;
  /** As many tasks at once as there are threads. Those that wait in piscina do so for threads that it has, not for those that it may have. */
  readonly tasks: PQueue;
  /** Why it has no thread, and gets none. */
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
    this.log = totalLogger(log);
  }

  async run(order: WorkOrder, signal: AbortSignal): Promise<WorkBytes> {
    let threads: Threads | undefined;
    try {
      threads = await (this.threads ??= this.start());
      if (this.isClosed) throw stopped();
      const { pool, tasks } = threads;
      if (tasks.size >= this.queueMax) throw this.full(order.name);
      return await tasks.add(() => pool.run(order, { signal, transferList: [...order.moved] }), { signal });
    } catch (thrown) {
      if (this.isClosed) throw stopped();
      if (signal.aborted || isTroupeError(thrown)) throw thrown;
      const error = threads?.failure ?? thrown;
      throw actorError(
        'TROUPE_COMPUTE_LOST',
        `Expected the task '${order.name}' to end, got the end of its thread: ${plainError(error).message}`,
        { task: order.name, url: order.url },
        error,
      );
    }
  }

  /** Ends all threads, whatever they do. */
  async close(): Promise<void> {
    this.isClosed = true;
    const threads = await this.threads?.catch(() => undefined);
    if (threads !== undefined) await end(threads);
  }

  private async start(): Promise<Threads> {
    try {
      const [{ Piscina: Pool }, { default: Queue }] = await Promise.all([import('piscina'), import('p-queue')]);
      const pool = new Pool({
        filename: new URL('./compute-worker.ts', import.meta.url).href,
        minThreads: 1,
        maxThreads: this.threadsMax,
        idleTimeout: IDLE,
        // Else a thread blocks between tasks: what one has left running stands still, and fails whichever comes next.
        atomics: 'disabled',
      });
      const threads: Threads = { pool, tasks: new Queue({ concurrency: this.threadsMax }), failure: undefined };
      pool.on('error', (error) => this.onIdleEnd(threads, error));
      return threads;
    } catch (error) {
      // The next task tries again.
      this.threads = undefined;
      throw error;
    }
  }

  /** A thread has ended that had no task: by what one had left running, or before its first. */
  private onIdleEnd(threads: Threads, error: unknown): void {
    this.log.warn({ err: error }, 'a thread of the compute pool has ended while it had no task');
    if (threads.pool.threads.length > 0 || this.isClosed) return;
    // piscina starts none in its place, and tasks would wait for ever.
    threads.failure = error;
    this.threads = undefined;
    void end(threads);
  }

  private full(task: string): Error {
    const { queueMax, threadsMax } = this;
    return actorError(
      'TROUPE_COMPUTE_FULL',
      `Expected at most ${queueMax} tasks to wait for the compute pool's ${threadsMax} threads, got one more: '${task}'. Await some before the next, or allow more by compute: { queueMax }.`,
      { task, queueMax, threads: threadsMax },
    );
  }
}

/** Fails what waits, before anything of it would have new threads started. */
function end({ pool, tasks }: Threads): Promise<void> {
  tasks.clear();
  return pool.destroy();
}

function positive(option: string, value: number): number {
  if (Number.isInteger(value) && value > 0) return value;
  throw optionInvalid(option, 'a positive integer', value);
}

const stopped = (): Error =>
  actorError('TROUPE_STOPPED', 'Expected a running system to compute on, got one that is stopping or has stopped.');
