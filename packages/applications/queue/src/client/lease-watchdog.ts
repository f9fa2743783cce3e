/** Tells a consumer that cannot reach its queue when its lease is about to end. */

import type { Cancel, ClientHost } from '@troupe/service-kit';

/** A renewal begins after a third of the lease, so six more tenths end shortly before it does. */
const TICKS = 6;
/** With a very short lease, an ordinary delay of the store must not abandon every handler. */
const TICK_MIN = 250;

export class LeaseWatchdog {
  /** How long an exchange may stay unconfirmed, in milliseconds. */
  readonly limit: number;
  private readonly host: ClientHost;
  private readonly onExpiry: () => void;
  private cancel: Cancel | undefined = undefined;

  constructor(host: ClientHost, lease: number, onExpiry: () => void) {
    this.limit = TICKS * Math.max(TICK_MIN, Math.floor(lease / 10));
    this.host = host;
    this.onExpiry = onExpiry;
  }

  /** Starts the countdown, unless an earlier exchange has started it. */
  start(): void {
    if (this.cancel === undefined) this.countDown(TICKS);
  }

  stop(): void {
    this.cancel?.();
    this.cancel = undefined;
  }

  private countDown(left: number): void {
    if (left === 0) return this.onExpiry();
    const { host } = this;
    const tick = this.limit / TICKS;
    // A late tick does not count: the thread was blocked, and could not receive the reply.
    const lateAt = host.now() + 1.25 * tick;
    this.cancel = host.after(tick, () => this.countDown(host.now() > lateAt ? left : left - 1));
  }
}
