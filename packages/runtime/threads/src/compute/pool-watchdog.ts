/**
 * Terminates threads that are stuck: in a task that has exceeded its `hangTimeout` or was cancelled, or in work that a task
 * has left running.
 *
 * One timer checks all threads, because a timer for each task would cost more than a small task. It slows down while no
 * task starts or ends, and keeps the process alive while a caller is waiting.
 */

import { clearTimeout, setTimeout } from 'node:timers';
import type { Milliseconds } from '@troupe/actors';
import { LOAD_TIMEOUT } from '../host/node-thread.ts';
import type { Pump } from '../ring/index.ts';
import { CancelGrace } from './cancel-grace.ts';
import { Hang } from './pool-errors.ts';
import type { PoolSettings } from './pool-options.ts';
import type { PoolThread } from './pool-thread.ts';
import { sharedNow } from './shared-clock.ts';
import type { Task, TaskQueue } from './task-queue.ts';
import type { TaskScheduler } from './task-scheduler.ts';
import type { ThreadSet } from './thread-set.ts';

const INTERVAL_MIN: Milliseconds = 10;
const INTERVAL_MAX: Milliseconds = 250;
/** The pool stops counting on a thread that has been blocked outside a task for this long. */
const BLOCKED_AFTER: Milliseconds = 1_000;

/** A period in which a thread is awake and outside a task, but does not look for tasks. */
interface Stall {
  readonly steps: number;
  /** When this thread first saw it, because this thread may have been blocked itself. */
  readonly since: Milliseconds;
  /** The shortest `hangTimeout` of the tasks that have waited meanwhile. */
  limit: Milliseconds;
  isOverdue: boolean;
}

export class PoolWatchdog {
  readonly grace: CancelGrace = new CancelGrace();
  private readonly settings: PoolSettings;
  private readonly threads: ThreadSet;
  private readonly queue: TaskQueue;
  private readonly scheduler: TaskScheduler;
  private readonly pump: Pump;
  private readonly stalls = new WeakMap<PoolThread, Stall>();
  /** The timers that end the grace periods of cancelled tasks. */
  private readonly cancelled = new Map<Task, NodeJS.Timeout>();
  private timer: NodeJS.Timeout | undefined = undefined;
  /** Whether the timer has the shortest interval, and keeps the process alive. */
  private isAlert = false;
  private hasActivity = false;
  private interval = INTERVAL_MIN;

  constructor(settings: PoolSettings, threads: ThreadSet, queue: TaskQueue, scheduler: TaskScheduler, pump: Pump) {
    this.settings = settings;
    this.threads = threads;
    this.queue = queue;
    this.scheduler = scheduler;
    this.pump = pump;
  }

  /** Call it when a thread may be about to start a task. */
  onActivity(): void {
    this.hasActivity = true;
    if (!this.isAlert && !this.scheduler.isClosed) this.schedule(INTERVAL_MIN, true);
  }

  onTaskFinished(task: Task, runTime: Milliseconds): void {
    const isCancelled = task.listener === undefined;
    this.grace.onFinished(runTime, isCancelled);
    if (isCancelled) this.stopGrace(task);
  }

  /** Settles a task without an outcome. A thread is terminated only if it goes on running the task. */
  cancel(task: Task): void {
    const { queue } = this;
    if (task.listener === undefined) return;
    const isWithdrawn = queue.withdraw(task);
    queue.settle(task);
    if (!isWithdrawn) return this.startGrace(task);
    for (const thread of this.threads.all) {
      const stall = this.stalls.get(thread);
      if (stall !== undefined) stall.limit = Math.min(stall.limit, LOAD_TIMEOUT);
    }
    this.scheduler.dispatchSoon();
  }

  close(): void {
    clearTimeout(this.timer);
    for (const task of this.cancelled.keys()) this.stopGrace(task);
  }

  private startGrace(task: Task): void {
    const id = task.module.ring.claimantOf(task);
    const thread = this.threads.all.find((each) => each.id === id)!;
    const now = sharedNow();
    const start = thread.channel.state.startedAt || now;
    const waited = start - task.submittedAt;
    const loading = thread.hasRunTask ? 0 : Math.min(waited, start - thread.createdAt);
    const times = { queued: waited - loading, loading, running: now - start };
    const terminate = (): void => {
      thread.channel.drain();
      this.scheduler.dispatchSoon();
      if (this.cancelled.delete(task) && thread.endAt(task.ticket)) this.grace.onTerminated(sharedNow());
    };
    this.cancelled.set(task, setTimeout(terminate, this.grace.of(times, this.queue.firstTasks().length > 0, now)));
  }

  /** Call it when a task's thread has ended. */
  stopGrace(task: Task): void {
    clearTimeout(this.cancelled.get(task));
    this.cancelled.delete(task);
  }

  private schedule(delay: Milliseconds, keepsAlive: boolean): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(this.check, Math.ceil(delay));
    if (!keepsAlive) this.timer.unref();
    this.isAlert = keepsAlive && delay <= INTERVAL_MIN;
  }

  private readonly check = (): void => {
    this.interval = this.hasActivity ? INTERVAL_MIN : Math.min(2 * this.interval, INTERVAL_MAX);
    this.hasActivity = this.isAlert = false;
    // A thread may have been terminated while it rang the pool's doorbell.
    this.pump.recheck();
    let left = this.queue.unsettled > 0 ? INTERVAL_MAX : Infinity;
    for (const thread of [...this.threads.all]) left = Math.min(left, this.checkThread(thread));
    this.scheduler.wakeAll();
    if (left < Infinity) this.schedule(Math.min(left, this.interval), this.queue.unsettled > 0);
  };

  /** @returns the time until the thread must be checked again */
  private checkThread(thread: PoolThread): Milliseconds {
    const { state, isAwake } = thread.channel;
    const now = sharedNow();
    const { ticket, startedAt, endedAt, steps } = state;
    const task = this.queue.offered.get(ticket);
    const isInTask = task !== undefined && startedAt !== 0 && endedAt === 0;
    if (isInTask || !isAwake || thread.importing !== undefined || this.stalls.get(thread)?.steps !== steps) {
      this.stalls.delete(thread);
      thread.isBlocked = false;
    }
    if (!isInTask)
      return isAwake && thread.importing === undefined ? this.checkStall(thread, ticket, steps, now) : Infinity;
    const left = startedAt + task.hangTimeout - now;
    if (left <= 0) thread.endAt(ticket, { cause: new Hang('run', task.hangTimeout) });
    return Math.max(1, left);
  }

  private checkStall(thread: PoolThread, ticket: number, steps: number, now: Milliseconds): Milliseconds {
    const stall = this.stalls.get(thread) ?? { steps, since: now, limit: Infinity, isOverdue: false };
    this.stalls.set(thread, stall);
    // A task that has returned stays on its thread until the thread has reached its event loop.
    const next = this.queue.offered.get(ticket) ?? this.queue.firstTasks()[0];
    stall.limit = Math.min(stall.limit, next?.hangTimeout ?? this.settings.hangTimeout);
    const limit = Hang.limitOf('idle', stall.limit);
    thread.isBlocked = now - stall.since >= BLOCKED_AFTER;
    // Only the second check ends the thread, because the thread may have been waiting for this one.
    if (stall.isOverdue) thread.endAt(ticket, { cause: new Hang('idle', limit) });
    stall.isOverdue = now - stall.since >= limit;
    return INTERVAL_MAX;
  }
}
