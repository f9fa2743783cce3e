/** A granted lock, as the caller sees it. */

import type { TroupeError } from '@troupe/protocol';
import type { Completion, Fence, Lease } from '../index.ts';

/** Runs a request of a lease, and settles the promise even if the handle's timers have stopped. */
export type Track = (send: (done: Completion) => void) => Promise<void>;

/**
 * A lock that this process holds. `await using` releases it at the end of the block.
 *
 * @example
 * ```ts
 * await using held = await locks.lock('account:7');
 * await fetch(url, { method: 'PUT', headers: { 'fencing-token': `${held.token}` }, signal: held.signal });
 * ```
 */
export class HeldLock implements Fence, AsyncDisposable {
  readonly key: string;
  /** The fencing token. Every later grant of this key has a higher one. */
  readonly token: number;
  readonly #lease: Lease;
  readonly #track: Track;
  #controller: AbortController | undefined;
  #unlocking: Promise<void> | undefined;

  /** @internal */
  constructor(lease: Lease, track: Track) {
    this.key = lease.claim.key;
    this.token = lease.token;
    this.#lease = lease;
    this.#track = track;
  }

  /** The key and the token as plain data, for messages and `FencingGuard`. */
  get fence(): Fence {
    return { key: this.key, token: this.token };
  }

  /** Whether the lock is still held. It reads the clock, so it is accurate even directly after a pause. */
  get isHeld(): boolean {
    return this.#lease.check();
  }

  /**
   * Aborts when the lock is lost, with a TROUPE_LOCK_LOST error, or when its handle closes, with TROUPE_LOCK_CLOSED.
   * It does not abort on `unlock`.
   */
  get signal(): AbortSignal {
    this.#lease.check();
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  /**
   * Restarts the lock's TTL. This is needed only with `autoRenew: false`.
   *
   * @throws (rejects) TROUPE_LOCK_LOST, TROUPE_LOCK_UNAVAILABLE, TROUPE_LOCK_CLOSED, or TROUPE_LOCK_NOT_OWNER after
   * `unlock`
   */
  renew(): Promise<void> {
    return this.#track((done) => this.#lease.renew(done));
  }

  /**
   * Releases the lock. Further calls return the same promise.
   *
   * @throws (rejects) TROUPE_LOCK_LOST if the lock was lost before this call, TROUPE_LOCK_UNAVAILABLE,
   * TROUPE_LOCK_CLOSED
   */
  unlock(): Promise<void> {
    this.#unlocking ??= this.#track((done) => this.#lease.release(done));
    return this.#unlocking;
  }

  /** Releases the lock and ignores errors. A lock that could not be released expires after its TTL. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.unlock().catch(() => {});
  }

  /** @internal */
  reportLoss(error: TroupeError): void {
    this.#controller ??= new AbortController();
    this.#controller.abort(error);
  }
}
