/**
 * The client side of one claim, for every backend: it waits for the lock, renews the lease, detects its loss and
 * releases it. It performs no I/O, so the simulator runs this same code.
 *
 * The client counts a lease from the moment that it sent the request, and ends it early by a margin for clock drift.
 * It therefore considers the lock lost before the backend can grant it to another claim.
 *
 * @paper Gray and Cheriton: Leases (SOSP 1989)
 */
import type { TroupeError } from '@troupe/protocol';
import type { Busy, Cancel, Claim, Failed, Granted, LockBackend, LockScheduler, Ticket } from './backend.ts';
import { isPermanent, lockError, unavailable } from './errors.ts';
import { retry } from './retry.ts';
import { LOCK_RULES, type LockRules } from './rules.ts';
import { afterDeadline } from './timeouts.ts';

/** The margin for clocks that run at different rates is this share of the TTL, plus `GRANULARITY`. */
const DRIFT = 0.01;
const GRANULARITY = 2;
const RENEWALS_PER_TTL = 3;
/** After this many grants that expired in transit, the backend counts as unavailable. */
const EXPIRED_GRANTS_MAX = 3;

/** The settings that the leases of one client share. */
export interface LeaseHost {
  readonly scheduler: LockScheduler;
  readonly backend: LockBackend;
  /** How long a request is repeated while the backend does not answer. @units milliseconds */
  readonly requestTimeout: number;
  readonly rules?: LockRules;
  /** Receives the permanent error of a renewal in the background, which has no caller. */
  readonly warn?: (message: string) => void;
}

/** Receives the events of a lease. Either `granted` or `denied` is called first, and `finished` is called last. */
export interface LeaseListener {
  granted(): void;
  /** `error` is null if the lock is taken and the claim does not wait. */
  denied(error: TroupeError | null): void;
  lost(error: TroupeError): void;
  /** The lease will send no more requests. */
  finished(): void;
}

/** Receives the outcome of a renewal or a release: null, or the reason why it failed. */
export type Completion = (error: TroupeError | null) => void;

/** One claim, from the first request until its release. */
export class Lease {
  readonly claim: Claim;
  /** The fencing token, or 0 before the grant. */
  token = 0;
  /** The time on the scheduler's clock until which no other claim can be granted. */
  validUntil = 0;
  readonly #host: LeaseHost;
  readonly #rules: LockRules;
  readonly #listener: LeaseListener;
  #autoRenew: boolean;
  readonly #ticket: Ticket;
  #phase: 'requesting' | 'waiting' | 'held' | 'ended' = 'requesting';
  /** Whether a notification arrived during the current request. */
  #isWoken = false;
  #expiredGrants = 0;
  #loss: TroupeError | undefined;
  /** The permanent error of the last automatic renewal. */
  #rejection: TroupeError | undefined;
  /** Cancels the next step: a request for the lock, a wait, or an automatic renewal. */
  #cancelStep: Cancel | undefined;
  /** Cancels the timeout of the wait, or the expiry of the lease. */
  #cancelDeadline: Cancel | undefined;

  constructor(host: LeaseHost, claim: Claim, autoRenew: boolean, listener: LeaseListener) {
    this.claim = claim;
    this.#host = host;
    this.#rules = host.rules ?? LOCK_RULES;
    this.#listener = listener;
    this.#autoRenew = autoRenew;
    this.#ticket = host.backend.open(claim, () => this.#wake());
  }

  /** Requests the lock, and waits for at most `timeout` milliseconds. */
  start(timeout: number): void {
    if (timeout !== Number.POSITIVE_INFINITY)
      this.#cancelDeadline = afterDeadline(this.#host.scheduler, timeout, () =>
        this.abort(timedOut(this.claim.key, timeout)),
      );
    this.#acquire();
  }

  /** Returns whether the lock is held. It reads the clock, because timers are late after a pause. */
  check(): boolean {
    if (this.#phase === 'held' && this.#host.scheduler.now() >= this.validUntil) this.#expire();
    return this.#phase === 'held';
  }

  /** Ends the wait or gives up the lock, reports `error` to the listener, and removes the claim in the background. */
  abort(error: TroupeError): void {
    const phase = this.#phase;
    if (phase === 'ended') return;
    this.#end();
    // A request without an answer may have created the claim, so it is removed even if it was never granted.
    this.#remove(() => {});
    if (phase !== 'held') return this.#listener.denied(error);
    this.#loss = error;
    this.#listener.lost(error);
  }

  /** Ends the automatic renewal, so that the lease expires unless it is released first. */
  stopRenewing(): void {
    this.#autoRenew = false;
    if (this.#phase === 'held') this.#cancelStep?.();
  }

  /** Restarts the lease. */
  renew(done: Completion): void {
    if (!this.check()) return done(this.#notHeld());
    this.#renew(this.#host.requestTimeout, done);
  }

  /** Releases the lock. Fails if the lock was lost before. */
  release(done: Completion): void {
    if (!this.check()) return done(this.#notHeld());
    this.#end();
    this.#remove(done);
  }

  #acquire(): void {
    const { scheduler, requestTimeout } = this.#host;
    this.#phase = 'requesting';
    this.#isWoken = false;
    this.#cancelStep = retry<Granted | Busy>(
      scheduler,
      requestTimeout,
      (done) => this.#ticket.acquire(done),
      (result, sentAt) => this.#onAcquire(result, sentAt),
    );
  }

  #onAcquire(result: Granted | Busy | Failed, sentAt: number): void {
    if (result.kind === 'failed') return this.abort(unavailable('acquire', this.claim.key, result.error));
    if (result.kind === 'busy') return this.#onBusy(result);
    const validUntil = this.#endOf(result, sentAt);
    if (!this.#rules.isUsable(this.#host.scheduler.now(), validUntil)) {
      if (++this.#expiredGrants < EXPIRED_GRANTS_MAX) return this.#acquire();
      const cause = new Error(
        `grants expire before they are read: the TTL of ${result.ttl} ms is too short for the backend, or this thread is blocked`,
      );
      return this.abort(unavailable('acquire', this.claim.key, cause));
    }
    this.#phase = 'held';
    this.token = result.token;
    this.#extend(result, sentAt);
    this.#listener.granted();
  }

  #onBusy({ retryAfter }: Busy): void {
    if (!this.claim.waits) {
      this.#end();
      this.#listener.denied(null);
      return this.#listener.finished();
    }
    if (this.#isWoken) return this.#acquire();
    this.#phase = 'waiting';
    // A waiting claim expires too, and each request keeps it in the queue.
    const delay = Math.min(retryAfter, this.claim.ttl / RENEWALS_PER_TTL);
    this.#cancelStep = this.#host.scheduler.after(delay, () => this.#acquire());
  }

  #wake(): void {
    this.#isWoken = true;
    if (this.#phase !== 'waiting') return;
    this.#cancelStep?.();
    this.#acquire();
  }

  #endOf({ ttl }: Granted, sentAt: number): number {
    return this.#rules.leaseStart(sentAt, this.#host.scheduler.now()) + ttl * (1 - DRIFT) - GRANULARITY;
  }

  #extend(grant: Granted, sentAt: number): void {
    const { scheduler } = this.#host;
    const now = scheduler.now();
    this.validUntil = Math.max(this.validUntil, this.#endOf(grant, sentAt));
    this.#cancelDeadline?.();
    this.#cancelDeadline = scheduler.after(this.#rules.expiryDelay(now, this.validUntil), () => this.#expire());
    this.#rejection = undefined;
    if (this.#autoRenew) this.#renewAfter(Math.max(0, sentAt + grant.ttl / RENEWALS_PER_TTL - now), grant.ttl);
  }

  #renewAfter(delay: number, ttl: number): void {
    this.#cancelStep?.();
    this.#cancelStep = this.#host.scheduler.after(delay, () => {
      // A lost connection is not a lost lock. The renewal is repeated until the lease expires.
      if (this.check()) this.#cancelStep = this.#renew(ttl, (error) => this.#onRenewal(error, ttl));
    });
  }

  /** After a permanent error the lease is still valid, and access may be restored before the next regular renewal. */
  #onRenewal(error: TroupeError | null, ttl: number): void {
    if (!isPermanent(error)) return;
    if (this.#rejection === undefined) this.#host.warn?.(error.message);
    this.#rejection = error;
    this.#renewAfter(ttl / RENEWALS_PER_TTL, ttl);
  }

  #renew(timeout: number, completion: Completion): Cancel {
    return retry<Granted | { readonly kind: 'absent' }>(
      this.#host.scheduler,
      timeout,
      (done) => this.#ticket.renew(done),
      (result, sentAt) => {
        if (result.kind === 'absent') this.abort(this.#lost('the backend no longer has it'));
        if (!this.check()) return completion(this.#notHeld());
        if (result.kind === 'failed') return completion(unavailable('renew', this.claim.key, result.error));
        this.#extend(result as Granted, sentAt);
        completion(null);
      },
    );
  }

  #remove(completion: Completion): void {
    const { scheduler, requestTimeout } = this.#host;
    retry<{ readonly kind: 'released' | 'absent' }>(
      scheduler,
      requestTimeout,
      (done) => this.#ticket.release(done),
      (result, _sentAt, failures) => {
        // An earlier attempt may have removed the claim, or the lease may have expired after the caller let go.
        const isMissing = result.kind === 'absent' && failures === 0 && scheduler.now() < this.validUntil;
        if (result.kind === 'failed') completion(unavailable('release', this.claim.key, result.error));
        else completion(isMissing ? this.#lost('the backend no longer has it') : null);
        this.#listener.finished();
      },
    );
  }

  #expire(): void {
    this.abort(this.#lost(this.#rejection === undefined ? 'its lease expired' : 'the backend rejected its renewal'));
  }

  #end(): void {
    this.#phase = 'ended';
    this.#cancelStep?.();
    this.#cancelDeadline?.();
  }

  #lost(why: string): TroupeError {
    const { key } = this.claim;
    const message = `The lock '${key}' was lost: ${why}. Another owner may hold it. Stop the protected work.`;
    return lockError('TROUPE_LOCK_LOST', message, { key, token: this.token }, this.#rejection);
  }

  #notHeld(): TroupeError {
    return this.#loss ?? notOwner(this.claim.key, this.token);
  }
}

/** Reports that a lock was not granted in time. */
export function timedOut(key: string, timeout: number): TroupeError {
  const message = `The lock '${key}' was not granted within ${timeout} ms. Try again later, or raise the timeout.`;
  return lockError('TROUPE_LOCK_TIMEOUT', message, { key, timeout });
}

/** Reports that the caller does not hold a lock. */
export function notOwner(key: string, token: number): TroupeError {
  const message = `This handle does not hold the lock '${key}' with token ${token}. It belongs to another owner, or was released or lost. Nothing was changed.`;
  return lockError('TROUPE_LOCK_NOT_OWNER', message, { key, token });
}
