/** The promise-based interface that all backends share. */
import { mustBeObject } from '@troupe/actors';
import type { TroupeError } from '@troupe/protocol';
import {
  type Absent,
  type Completion,
  type Fence,
  type Holder,
  Lease,
  type LeaseHost,
  type LockBackend,
  type LockScheduler,
  lockError,
  notOwner,
  retry,
  timedOut,
  unavailable,
} from '../index.ts';
import { HeldLock, type Track } from './held-lock.ts';
import {
  checkLockOptions,
  checkText,
  type Details,
  encodeDetails,
  type LockMetadata,
  type LockOptions,
  type LocksOptions,
  type TryLockOptions,
} from './options.ts';

/** The holder of a lock, as `info` reports it. The times are estimates on this machine's wall clock. */
export interface LockInfo extends Fence {
  readonly owner: string;
  /** Milliseconds since 1970. */
  readonly acquiredAt: number;
  /** When the lock expires unless it is renewed, in milliseconds since 1970. */
  readonly expiresAt: number;
  /** The time to live, in milliseconds. */
  readonly ttl: number;
  readonly metadata: LockMetadata;
}

/** An open backend. */
export interface Connection {
  readonly backend: LockBackend;
  readonly scheduler: LockScheduler;
  /** Returns milliseconds since 1970. Only `info` uses it. */
  readonly wallClock: () => number;
  readonly close: () => Promise<void> | void;
}

/**
 * A handle to a store of locks, returned by `start`, `attach` and `connect`. Locks are not re-entrant: a second call
 * for a held key waits, even on the same handle. Every method may also reject with TROUPE_OPTION_INVALID,
 * TROUPE_LOCK_UNAVAILABLE and TROUPE_LOCK_CLOSED.
 */
export class Locks implements AsyncDisposable {
  readonly #connection: Connection;
  readonly #settings: Required<LocksOptions>;
  readonly #host: LeaseHost;
  readonly #id: string;
  readonly #defaultDetails: string;
  /** The leases that may still send requests, and the lock of each that has been granted. */
  readonly #leases = new Map<Lease, HeldLock | undefined>();
  readonly #pending = new Set<Completion>();
  #claims = 0;
  #closing: Promise<void> | undefined;
  #isClosed = false;
  #isStopped = false;
  #onDrained: (() => void) | undefined;

  /** @internal `id` must be unique among all clients of the backend. */
  constructor(connection: Connection, settings: Required<LocksOptions>, id: string) {
    const { backend, scheduler } = connection;
    this.#connection = connection;
    this.#settings = settings;
    this.#host = { backend, scheduler, requestTimeout: settings.requestTimeout };
    this.#id = id;
    this.#defaultDetails = encodeDetails(settings.owner, Math.ceil(settings.ttl));
  }

  /**
   * Waits for a lock and returns it.
   *
   * @throws (rejects) TROUPE_LOCK_TIMEOUT, TROUPE_LOCK_CANCELLED
   */
  async lock(key: string, options: LockOptions = {}): Promise<HeldLock> {
    checkLockOptions('lock', options);
    const held = await this.#acquire(key, options, options.timeout ?? Number.POSITIVE_INFINITY);
    if (held === null) throw timedOut(key, 0);
    return held;
  }

  /**
   * Returns the lock, or null if another claim holds it or waits for it.
   *
   * @throws (rejects) TROUPE_LOCK_CANCELLED
   */
  async tryLock(key: string, options: TryLockOptions = {}): Promise<HeldLock | null> {
    checkLockOptions('tryLock', options);
    return await this.#acquire(key, options, 0);
  }

  /**
   * Releases a lock that this handle holds, given its key and token.
   *
   * @throws (rejects) TROUPE_LOCK_NOT_OWNER, and the errors of `HeldLock.unlock`
   */
  async unlock(lock: Fence): Promise<void> {
    await this.#find(lock).unlock();
  }

  /**
   * Restarts the TTL of a lock that this handle holds, given its key and token.
   *
   * @throws (rejects) TROUPE_LOCK_NOT_OWNER, and the errors of `HeldLock.renew`
   */
  async renew(lock: Fence): Promise<void> {
    await this.#find(lock).renew();
  }

  /** Returns whether any owner holds the lock. The answer may be out of date by the time it arrives. */
  async isLocked(key: string): Promise<boolean> {
    return (await this.#holder(key)) !== null;
  }

  /** Describes the holder of a lock, or returns null if the lock is free. */
  async info(key: string): Promise<LockInfo | null> {
    const holder = await this.#holder(key);
    if (holder === null) return null;
    const { owner, ttl, metadata } = JSON.parse(holder.details) as Details;
    const now = this.#connection.wallClock();
    const [acquiredAt, expiresAt] = [Math.round(now - holder.age), Math.round(now + holder.remaining)];
    return { key, token: holder.token, owner, acquiredAt, expiresAt, ttl, metadata };
  }

  /** Rejects waiting calls, releases this handle's locks and aborts their signals, and closes the backend. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal Fails all calls without waiting for the backend. Used when no timer or request can finish any more. */
  stop(): void {
    this.#abortAll();
    this.#isStopped = true;
    for (const complete of this.#pending) complete(closed());
    this.#onDrained?.();
  }

  async #close(): Promise<void> {
    this.#abortAll();
    if (this.#leases.size > 0 && !this.#isStopped)
      await new Promise<void>((resolve) => {
        this.#onDrained = resolve;
      });
    this.stop();
    await this.#connection.close();
  }

  #abortAll(): void {
    this.#isClosed = true;
    for (const lease of this.#leases.keys()) lease.abort(closed());
  }

  #acquire(key: string, options: TryLockOptions, timeout: number): Promise<HeldLock | null> {
    checkText('the key of a lock', key);
    const { owner, metadata, autoRenew = true, signal } = options;
    const ttl = Math.ceil(options.ttl ?? this.#settings.ttl);
    const isDefault = owner === undefined && metadata === undefined && options.ttl === undefined;
    const details = isDefault ? this.#defaultDetails : encodeDetails(owner ?? this.#settings.owner, ttl, metadata);
    if (this.#isClosed) throw closed();
    if (signal?.aborted === true) throw cancelled(key, signal);
    const claim = { key, id: `${this.#id}-${++this.#claims}`, ttl, details, waits: timeout > 0 };
    return new Promise((resolve, reject) => {
      const cancel = (): void => lease.abort(cancelled(key, signal));
      let held: HeldLock | undefined;
      const lease: Lease = new Lease(this.#host, claim, autoRenew, {
        granted: () => {
          signal?.removeEventListener('abort', cancel);
          held = new HeldLock(lease, this.#track);
          this.#leases.set(lease, held);
          resolve(held);
        },
        denied(error) {
          signal?.removeEventListener('abort', cancel);
          if (error === null) resolve(null);
          else reject(error);
        },
        lost: (error) => held?.reportLoss(error),
        finished: () => {
          this.#leases.delete(lease);
          if (this.#leases.size === 0) this.#onDrained?.();
        },
      });
      this.#leases.set(lease, undefined);
      signal?.addEventListener('abort', cancel, { once: true });
      lease.start(claim.waits ? timeout : Number.POSITIVE_INFINITY);
    });
  }

  async #holder(key: string): Promise<Holder | null> {
    checkText('the key of a lock', key);
    if (this.#isClosed) throw closed();
    const { backend, scheduler, requestTimeout } = this.#host;
    let holder: Holder | null = null;
    let cancel = (): void => {};
    await this.#track((complete) => {
      cancel = retry<Holder | Absent>(
        scheduler,
        requestTimeout,
        (done) => backend.info(key, done),
        (result) => {
          if (result.kind === 'holder') holder = result;
          complete(result.kind === 'failed' ? unavailable('read', key, result.error) : null);
        },
      );
    }).finally(() => cancel());
    return holder;
  }

  #find(lock: Fence): HeldLock {
    mustBeObject('the lock, as { key, token }', lock);
    if (this.#isClosed) throw closed();
    for (const held of this.#leases.values()) if (held?.key === lock.key && held.token === lock.token) return held;
    throw notOwner(lock.key, lock.token);
  }

  readonly #track: Track = (send) =>
    new Promise((resolve, reject) => {
      const complete: Completion = (error) => {
        this.#pending.delete(complete);
        if (error === null) resolve();
        else reject(error);
      };
      this.#pending.add(complete);
      send(complete);
    });
}

function closed(): TroupeError {
  const message = 'The lock handle is closed, or its system or actor has stopped. Open another handle.';
  return lockError('TROUPE_LOCK_CLOSED', message);
}

function cancelled(key: string, signal: AbortSignal | undefined): TroupeError {
  const message = `The request for the lock '${key}' was cancelled by its signal.`;
  return lockError('TROUPE_LOCK_CANCELLED', message, { key }, signal?.reason);
}
