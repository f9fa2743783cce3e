/** Timers that allow for a stall of the client's own thread. After a stall, timers fire before waiting answers are read. */
import type { Cancel, LockScheduler } from './backend.ts';

const SLICES = 4;
/** A timer that is this late has been delayed by a stall. The answers that wait then get the same time to be read. */
const STALL = 20;

/** Calls `fire` once the thread has been running for `delay`. A stall of any length uses up at most one slice of it. */
export function afterRunning(scheduler: Pick<LockScheduler, 'after'>, delay: number, fire: () => void): Cancel {
  let slices = SLICES;
  const next = (): void => {
    if (--slices === 0) fire();
    else cancel = scheduler.after(delay / SLICES, next);
  };
  let cancel = scheduler.after(delay / SLICES, next);
  return () => cancel();
}

/** Calls `fire` after a caller's `timeout`. If the thread was stalled at that time, waiting answers are read first. */
export function afterDeadline(scheduler: LockScheduler, timeout: number, fire: () => void): Cancel {
  const deadline = scheduler.now() + timeout;
  let cancel = scheduler.after(timeout, () => {
    if (scheduler.now() < deadline + STALL) fire();
    else cancel = scheduler.after(STALL, fire);
  });
  return () => cancel();
}
