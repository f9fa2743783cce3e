/**
 * The tasks that one thread has been given. A round trip to a thread costs more than a small task, so quick tasks travel
 * together. A batch is recalled if it turns out slow, loses its thread or has a cancelled task. Its finished tasks then
 * get their results, and those that have not started are queued again. Each task thus runs at most once, and does not
 * share the fate of another.
 */

import { clearTimeout, setTimeout } from 'node:timers';
import type { Milliseconds, WorkBytes, WorkOrder } from '@troupe/actors';
import { LOAD_TIMEOUT } from '../host/node-thread.ts';
import { BATCH_INPUT_BYTES_MAX } from './batch-memory.ts';
import type { CancelGrace } from './cancel-grace.ts';
import { Hang } from './pool-errors.ts';
import type { PoolStatistics } from './pool-statistics.ts';
import type { PoolThread } from './pool-thread.ts';
import { sharedNow } from './shared-clock.ts';
import type { Task, TaskModule, TaskQueue } from './task-queue.ts';

/** A batch that takes longer is recalled. A thread ends its batch much sooner, unless one task is slow. */
export const RECALL_AFTER: Milliseconds = 20;
const TIMER_MAX: Milliseconds = 2 ** 31 - 1;
/** A task fails after this many threads have ended before they started it. Its own module may be the cause. */
const THREADS_LOST_MAX = 3;
const NO_BYTES = new Uint8Array(0);
const NONE: WorkBytes['moved'] = [];

/** The parts of the pool that its batches use. */
export interface BatchOwner {
  readonly queue: TaskQueue;
  readonly grace: CancelGrace;
  readonly statistics: PoolStatistics;
  dispatchSoon(): void;
}

export class Batch {
  readonly postedAt: Milliseconds = sharedNow();
  /** Whether the batch was slow, or did not run all of its tasks. */
  wasRecalled = false;
  private readonly owner: BatchOwner;
  private readonly thread: PoolThread;
  private readonly tasks: Task[];
  /** The number of tasks that have ended. */
  private ended = 0;
  private isCancelled = false;
  private hangTimer: NodeJS.Timeout | undefined = undefined;
  private cancelTimer: NodeJS.Timeout | undefined = undefined;

  constructor(owner: BatchOwner, thread: PoolThread, module: TaskModule, count: number) {
    this.owner = owner;
    this.thread = thread;
    this.tasks = owner.queue.take(module, count, this);
  }

  /** The task that the thread is running or is about to run, unless it was cancelled. */
  get current(): Task | undefined {
    const task = this.tasks[this.ended];
    return task?.order === undefined ? undefined : task;
  }

  /** Returns the running time of the tasks that the statistics do not have yet. */
  unrecordedTime(now: Milliseconds): Milliseconds {
    const { memory } = this.thread;
    let time = 0;
    for (let index = this.ended; index < memory.claimed; index++)
      time += Math.max(0, (memory.endOf(index) || now) - memory.startOf(index));
    return time;
  }

  post(mayPoll: boolean): void {
    const first = this.tasks[0]!;
    const { bytes, moved } = first.order!;
    const isLarge = bytes.length > BATCH_INPUT_BYTES_MAX;
    this.thread.memory.fill(isLarge ? [NO_BYTES] : this.tasks.map(({ order }) => order!.bytes));
    const input = isLarge || moved.length > 0 ? { bytes: isLarge ? bytes : undefined, moved } : undefined;
    this.thread.run(first.function, input, mayPoll, this.postedAt);
    if (first.hangTimeout !== Infinity) this.limitTime(first.hangTimeout);
  }

  /** Queues the tasks again that have not started, except for the first `keep`, and delivers the finished ones. */
  recall(keep: number): void {
    this.wasRecalled = true;
    this.collect(keep);
    this.owner.dispatchSoon();
  }

  /** @param result The result of the last task that started, if it is not in the memory. */
  onDone(result: WorkBytes | undefined): void {
    this.collect(0);
    if (result !== undefined) this.deliver(result);
    this.stopTimers();
    if (this.ended > 0) this.owner.grace.onFinished(this.thread.idleSince - this.postedAt, this.isCancelled);
  }

  /** Fails the task that was running. The others have finished, or go to another thread. */
  onThreadEnded(errorOf: (order: WorkOrder) => Error): void {
    this.stopTimers();
    const first = this.tasks[0];
    const isUntaken = this.thread.memory.claimed === 0;
    const isInputGone = isUntaken && first?.order?.moved.some(({ detached }) => detached);
    this.collect(0);
    const running = this.tasks[this.ended];
    if (running !== undefined) this.endTask(running);
    const isHopeless = isUntaken && first !== undefined && (isInputGone || ++first.threadsLost >= THREADS_LOST_MAX);
    const failed = isHopeless ? first : running;
    if (failed?.order === undefined) return;
    const error = errorOf(failed.order);
    this.owner.queue.settle(failed);
    failed.listener.reject(error);
  }

  /** Called before the task is settled. A thread is terminated only if it goes on running a cancelled task. */
  cancel(task: Task): void {
    this.recall(0);
    const { thread, owner } = this;
    if (thread.isEnded || !thread.isRunning) return;
    // The thread has taken nothing, and may be blocked.
    if (this.tasks.length === 0) this.cancelTimer ??= setTimeout(this.terminate, LOAD_TIMEOUT).unref();
    if (this.current !== task) return;
    this.isCancelled = true;
    const [now, start] = [sharedNow(), thread.memory.startOf(this.ended)];
    const waited = start - task.submittedAt;
    const loading = thread.hasRunTask ? 0 : Math.min(waited, start - thread.createdAt);
    const times = { queued: waited - loading, loading, running: now - start };
    const grace = owner.grace.of(times, owner.queue.waiting > 0, now);
    owner.queue.settle(task);
    if (grace > 0) this.cancelTimer = setTimeout(this.terminate, grace);
    else this.terminate();
  }

  private readonly terminate = (): void => {
    this.owner.grace.onTerminated(sharedNow());
    this.thread.end();
  };

  private collect(keep: number): void {
    const { memory } = this.thread;
    const allowed = memory.truncate(keep);
    if (allowed < this.tasks.length) {
      this.wasRecalled = true;
      this.owner.queue.putBack(this.tasks.splice(allowed));
    }
    while (this.ended < memory.finished)
      this.deliver({ bytes: memory.resultOf(this.ended), moved: NONE, isBorrowed: true });
  }

  private deliver(result: WorkBytes): void {
    const task = this.tasks[this.ended]!;
    this.endTask(task);
    if (this.owner.queue.settle(task) !== undefined) task.listener.resolve(result);
  }

  private endTask(task: Task): void {
    const { memory } = this.thread;
    const index = this.ended++;
    const start = memory.startOf(index);
    this.owner.statistics.record(task.function, start - task.submittedAt, (memory.endOf(index) || sharedNow()) - start);
  }

  /**
   * Terminates the thread if a task runs for `limit`, or if the thread is blocked outside a task. The time of a task counts
   * from its own start. Any other time counts from when this thread first saw it, because this thread may have been
   * blocked itself, with a reply waiting.
   */
  private limitTime(limit: Milliseconds): void {
    const { memory } = this.thread;
    const blockedLimit = Hang.limitOf('idle', limit);
    let blocked = { claimed: 0, since: this.postedAt };
    let isOverdue = false;
    const check = (): void => {
      const [now, claimed] = [sharedNow(), memory.claimed];
      const isInTask = claimed > 0 && memory.endOf(claimed - 1) === 0;
      if (!isInTask && claimed !== blocked.claimed) blocked = { claimed, since: now };
      const left = (isInTask ? memory.startOf(claimed - 1) + limit : blocked.since + blockedLimit) - now;
      // Outside a task, only the second check ends the thread, so that a waiting reply is read first.
      if (left <= 0 && (isInTask || isOverdue) && memory.truncate(0) === claimed)
        return this.thread.fail(isInTask ? new Hang('run', limit) : new Hang('idle', blockedLimit));
      isOverdue = left <= 0;
      this.hangTimer = setTimeout(check, Math.min(Math.max(1, left), limit, TIMER_MAX));
    };
    this.hangTimer = setTimeout(check, Math.min(limit, TIMER_MAX));
  }

  private stopTimers(): void {
    clearTimeout(this.hangTimer);
    clearTimeout(this.cancelTimer);
  }
}
