/**
 * Decides how long a cancelled task may still run before its thread is terminated.
 *
 * Tasks queue up while a new thread loads. That thread then gets the oldest task, which is the next to time out. If that
 * always ended the thread, the pool would never catch up. So after a termination, a cancelled task may make up for the
 * time that it waited, and a task that fits its timeout then finishes.
 */

import type { Milliseconds } from '@troupe/actors';

/** The shortest grace period while other tasks wait. */
const GRACE_MIN: Milliseconds = 250;
/** The recovery lasts this many times the cost of a new thread, which bounds the share of time lost to replacements. */
const RECOVERY_COSTS = 10;

export class CancelGrace {
  /** The longest time that a thread has taken to start and to import a task's module. */
  private threadCost: Milliseconds = 0;
  private terminatedAt: Milliseconds = Number.NEGATIVE_INFINITY;

  onLoaded(loadTime: Milliseconds): void {
    if (loadTime > this.threadCost) this.threadCost = loadTime;
  }

  onTerminated(now: Milliseconds): void {
    this.terminatedAt = now;
  }

  /** @param waited The time from the submission of the task to its start. */
  of(waited: Milliseconds, hasQueuedTasks: boolean, now: Milliseconds): Milliseconds {
    const grace = Math.min(waited, this.terminatedAt + RECOVERY_COSTS * this.threadCost - now);
    if (grace > GRACE_MIN) return grace;
    return hasQueuedTasks ? GRACE_MIN : 0;
  }
}
