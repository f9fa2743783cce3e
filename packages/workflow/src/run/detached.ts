/**
 * Lets an attempt finish on its node after its shard has moved. The run gives it a lease instead of starting it again. The
 * attempt renews that lease with the new owner, and stops when the run no longer wants it or cannot be reached.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';
import type { Renewal, RunProtocol } from '../run-state.ts';

/** In milliseconds. A crash of the attempt's node delays the run by up to `length`, and a cancellation takes `period`. */
export const LEASE = { length: 10_000, period: 500 } as const;
/** To save writes, the run extends a lease only when it has less than this left. */
export const RENEW_BELOW: number = 0.8 * LEASE.length;

export interface DetachedAttempt {
  readonly identity: Omit<Renewal, 'isInterrupted'>;
  renew(renewal: Renewal, options: { readonly timeout: number }): Promise<ReturnType<RunProtocol['renew']>>;
  /** Ends the attempt if it has exceeded a timeout. */
  checkTimeout(): void;
  /** Aborts the attempt, and blocks its later sends. */
  abandon(): void;
}

export class Lease {
  private readonly kernel: BareKernel;
  private readonly attempt: DetachedAttempt;
  private renewedAt: number;
  private timer: Timer | undefined = undefined;
  private isRenewing = false;
  private isEnded = false;
  private waiter: PromiseWithResolvers<boolean> | undefined = undefined;

  constructor(kernel: BareKernel, attempt: DetachedAttempt) {
    this.kernel = kernel;
    this.attempt = attempt;
    this.renewedAt = kernel.timers.now();
    this.arm();
  }

  /** Stops renewing. */
  end(): void {
    this.isEnded = true;
    this.kernel.timers.cancel(this.timer);
    this.waiter?.resolve(false);
  }

  /** Resolves with true when a later renewal shows that the run still waits for the attempt, or with false at the end. */
  async whenRenewed(): Promise<boolean> {
    return !this.isEnded && (await (this.waiter = Promise.withResolvers()).promise);
  }

  /** Abandons the attempt, and lets the run continue without waiting for the lease. Never rejects. */
  async interrupt(): Promise<void> {
    if (this.isEnded) return;
    this.end();
    this.attempt.abandon();
    await this.send(true);
  }

  private arm(): void {
    this.timer = this.kernel.timers.after(LEASE.period, () => void this.renew());
  }

  private async renew(): Promise<void> {
    const now = this.kernel.timers.now();
    if (now - this.renewedAt >= RENEW_BELOW - LEASE.period) return await this.interrupt();
    this.arm();
    this.attempt.checkTimeout();
    if (this.isRenewing || this.isEnded) return;
    this.isRenewing = true;
    const { waiter } = this;
    const isWanted = await this.send(false);
    this.isRenewing = false;
    if (isWanted === true) {
      this.renewedAt = now;
      waiter?.resolve(true);
    } else if (isWanted === false) await this.interrupt();
  }

  private async send(isInterrupted: boolean): Promise<boolean | undefined> {
    const { attempt } = this;
    return await attempt
      .renew({ ...attempt.identity, isInterrupted }, { timeout: LEASE.length / 2 })
      .catch(() => undefined);
  }
}
