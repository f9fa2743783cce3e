/**
 * Decides how long a cancelled task may still run before its thread is terminated.
 *
 * Tasks queue up while a new thread loads. That thread then gets the oldest task, which is the next to time out. If that
 * always ended the thread, the pool would never catch up. So after a termination, a cancelled task may make up for the
 * time that it waited, and a task that fits its timeout then finishes.
 *
 * A task that never ends would use all of that time, and later tasks would then wait even longer. So while other tasks
 * succeed, a cancelled task gets only its thread's load time, or the rest of the time that recent tasks have needed.
 */

import type { Milliseconds } from '@troupe/actors';

/** The shortest grace period while other tasks wait. */
const GRACE_MIN: Milliseconds = 250;
/** The recovery lasts this many times the cost of a new thread, which bounds the share of time lost to replacements. */
const RECOVERY_COSTS = 10;
/** A running time is remembered for this many further tasks, and for at most twice as many. */
const RECENT_RUNS = 32;
/** A task is expected to finish within this many times the longest recent running time. */
const RUN_TIME_MARGIN = 1.5;

/** How a task has spent the time since its submission. */
export interface TaskTimes {
  readonly queued: Milliseconds;
  /** Waiting for its thread to start and to import the task's module. */
  readonly loading: Milliseconds;
  readonly running: Milliseconds;
}

export class CancelGrace {
  /** The longest time that a thread has taken to start and to import a task's module. */
  private threadCost: Milliseconds = 0;
  private terminatedAt: Milliseconds = Number.NEGATIVE_INFINITY;
  /** The first termination since a task last finished in time. */
  private stalledAt: Milliseconds = Number.POSITIVE_INFINITY;
  private runs = 0;
  private longestRun: Milliseconds = 0;
  private previousLongestRun: Milliseconds = 0;

  onLoaded(loadTime: Milliseconds): void {
    if (loadTime > this.threadCost) this.threadCost = loadTime;
  }

  onFinished(runTime: Milliseconds, isCancelled: boolean): void {
    if (!isCancelled) this.stalledAt = Number.POSITIVE_INFINITY;
    if (runTime > this.longestRun) this.longestRun = runTime;
    if (++this.runs < RECENT_RUNS) return;
    this.previousLongestRun = this.longestRun;
    this.longestRun = this.runs = 0;
  }

  onTerminated(now: Milliseconds): void {
    this.terminatedAt = now;
    this.stalledAt = Math.min(this.stalledAt, now);
  }

  of({ queued, loading, running }: TaskTimes, hasQueuedTasks: boolean, now: Milliseconds): Milliseconds {
    const expected = RUN_TIME_MARGIN * Math.max(this.longestRun, this.previousLongestRun);
    const hasStartedInStall = now - running >= this.stalledAt;
    const useful = hasStartedInStall ? Number.POSITIVE_INFINITY : Math.max(loading, expected - running);
    const grace = Math.min(queued + loading, useful, this.terminatedAt + RECOVERY_COSTS * this.threadCost - now);
    if (grace > GRACE_MIN) return grace;
    return hasQueuedTasks ? GRACE_MIN : 0;
  }
}
