/**
 * A lease of the key-value store that renews itself. The store counts a lease's time from the moment at which the leader
 * orders a renewal. The holder counts from the moment at which it sent that renewal, which is earlier.
 */
import { type Cancel, createError, type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import { unordered } from './client/call-order.ts';
import type { KeyValueReplicas } from './key-value-store.ts';

/** The parts of a lease's time after which it is renewed, a failed renewal is repeated, and the lease counts as lost. */
export const LEASE_PARTS = { renewal: 1 / 3, retry: 1 / 20, loss: 0.9 } as const;

/** A lease that renews itself, from `KeyValueStore.holdLease`. `await using` releases it at the end of the block. */
export class HeldLease implements AsyncDisposable {
  /** Pass it as the `lease` of a put. */
  readonly id: number;
  readonly #handle: KeyValueReplicas<never>;
  readonly #milliseconds: number;
  readonly #controller = new AbortController();
  #isHeld = true;
  #deadline = 0;
  #lastError: unknown;
  #closeListener: Disposable | undefined;
  #cancelRenewal: Cancel | undefined;
  #cancelLoss: Cancel | undefined;

  /** @internal @param sentAt when the grant or the last renewal was sent */
  constructor(handle: KeyValueReplicas<never>, id: number, milliseconds: number, sentAt: number) {
    this.id = id;
    this.#handle = handle;
    this.#milliseconds = milliseconds;
    this.#onRenewed(sentAt);
    this.#closeListener = handle.onClose(() => this.#lose('its handle is closed'));
  }

  /**
   * Aborts with TROUPE_SERVICE_LEASE_LOST when the lease may have been lost: no renewal was confirmed for 90% of its time,
   * the store reports that it has ended, or the handle has closed. Renewals then stop. It does not abort on `release`.
   *
   * A blocked thread delays the event, but reading this property checks the clock.
   */
  get signal(): AbortSignal {
    if (this.#handle.scheduler.now() >= this.#deadline) this.#expire();
    return this.#controller.signal;
  }

  /**
   * Stops renewing the lease and revokes it, which deletes its keys.
   *
   * @throws (rejects) the errors of `revokeLease`. The lease then expires by itself.
   */
  async release(options: RequestOptions = {}): Promise<void> {
    this.#stop();
    await this.#handle.propose({ kind: 'revoke-lease', lease: this.id }, options);
  }

  /** Like `release`, but it never rejects, and waits no longer than the lease's time. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release({ timeout: Math.min(this.#milliseconds, TIMEOUT_DEFAULT) }).catch(() => {});
  }

  #onRenewed(sentAt: number): void {
    const { scheduler } = this.#handle;
    const delayTo = (time: number): number => Math.max(0, time - scheduler.now());
    this.#deadline = sentAt + LEASE_PARTS.loss * this.#milliseconds;
    this.#lastError = undefined;
    this.#cancelLoss?.();
    this.#cancelLoss = scheduler.after(delayTo(this.#deadline), () => this.#expire());
    this.#renewAfter(delayTo(sentAt + LEASE_PARTS.renewal * this.#milliseconds));
  }

  #renewAfter(delay: number): void {
    this.#cancelRenewal = this.#handle.scheduler.after(delay, () => void this.#renew());
  }

  async #renew(): Promise<void> {
    if (this.signal.aborted) return;
    const sentAt = this.#handle.scheduler.now();
    try {
      const options = unordered({ timeout: Math.max(0, this.#deadline - sentAt) });
      const { kind } = await this.#handle.propose({ kind: 'renew-lease', lease: this.id }, options);
      if (kind !== 'lease-renewed') this.#lose('the store has ended it');
      if (this.#isHeld) this.#onRenewed(sentAt);
    } catch (error) {
      this.#lastError = error;
      if (this.#isHeld) this.#renewAfter(LEASE_PARTS.retry * this.#milliseconds);
    }
  }

  #expire(): void {
    this.#lose(`no renewal was confirmed in time for its ${this.#milliseconds} ms`);
  }

  #lose(why: string): void {
    if (!this.#isHeld) return;
    this.#stop();
    const message = `The lease ${this.id} may have been lost: ${why}. Stop the work that relies on it, and hold a new lease.`;
    this.#controller.abort(createError('TROUPE_SERVICE_LEASE_LOST', message, { lease: this.id }, this.#lastError));
  }

  #stop(): void {
    this.#isHeld = false;
    this.#cancelRenewal?.();
    this.#cancelLoss?.();
    this.#closeListener?.[Symbol.dispose]();
  }
}
