/** Runs a reconciliation on request, one at a time, and repeats it until it reports a healthy group. */
import type { Cancel, Scheduler } from '@troupe/service-kit';

/** The pause before the voters are reconciled again after a failure, in milliseconds. */
const RETRY_DELAY = 500;

export class ReconcileLoop {
  /** Resolves when the reconciliations requested so far have finished. */
  idle: Promise<void> = Promise.resolve();
  readonly #scheduler: Scheduler;
  readonly #reconcile: () => Promise<boolean>;
  #isQueued = false;
  #isStopped = false;
  #cancelRetry: Cancel | undefined;

  /** @param reconcile resolves with whether the group is healthy. It must not reject. */
  constructor(scheduler: Scheduler, reconcile: () => Promise<boolean>) {
    this.#scheduler = scheduler;
    this.#reconcile = reconcile;
  }

  request(): void {
    if (this.#isQueued || this.#isStopped) return;
    this.#isQueued = true;
    this.idle = this.idle.then(async () => {
      this.#isQueued = false;
      this.#cancelRetry?.();
      if (this.#isStopped) return;
      const isHealthy = await this.#reconcile();
      if (!isHealthy && !this.#isStopped) this.#cancelRetry = this.#scheduler.after(RETRY_DELAY, () => this.request());
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelRetry?.();
  }
}
