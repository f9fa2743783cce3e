import type { Cancel, Scheduler } from '@troupe/service-kit';

/** One timer for the earliest of many deadlines. It is not reset when a deadline is met, so it may ring early. */
export class Alarm {
  private readonly scheduler: Scheduler;
  private readonly ring: () => void;
  private due = Number.POSITIVE_INFINITY;
  private cancelTimer: Cancel | undefined;

  constructor(scheduler: Scheduler, ring: () => void) {
    this.scheduler = scheduler;
    this.ring = ring;
  }

  /** Makes sure that the alarm rings no later than `deadline`. */
  ringBy(deadline: number): void {
    if (deadline >= this.due) return;
    this.cancel();
    this.due = deadline;
    this.cancelTimer = this.scheduler.after(Math.ceil(deadline - this.scheduler.now()), () => {
      this.due = Number.POSITIVE_INFINITY;
      this.ring();
    });
  }

  cancel(): void {
    this.cancelTimer?.();
    this.due = Number.POSITIVE_INFINITY;
  }
}
