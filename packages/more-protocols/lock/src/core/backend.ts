/**
 * The interface between the lock client and a store of locks. It uses callbacks only, so the simulator can drive the
 * client synchronously. All times are in milliseconds.
 */

/** Cancels a timer, a request or a subscription. Calling it twice is harmless. */
export type Cancel = () => void;

/** The clock, timers and randomness of a lock client. */
export interface LockScheduler {
  /** Returns the time on a monotonic clock. */
  now(): number;
  /** Calls `fire` once, after `delay`. */
  after(delay: number, fire: () => void): Cancel;
  /** Returns an integer from 0 to `n - 1`. */
  choose(label: string, n: number): number;
}

/** One caller's request for a lock. */
export interface Claim {
  readonly key: string;
  /** Unique among all claims of all clients. */
  readonly id: string;
  /** How long the backend keeps the claim after each request. */
  readonly ttl: number;
  /** Describes the owner. The backend stores it and does not interpret it. */
  readonly details: string;
  /** Whether the claim joins the queue if the lock is taken. */
  readonly waits: boolean;
}

/** The backend did not answer, or rejected the request. The request may have taken effect, or may still. */
export interface Failed {
  readonly kind: 'failed';
  /** The request is repeated, unless `isPermanent` holds for this error. */
  readonly error: unknown;
}

/** The claim holds the lock for at least `ttl` from the moment that the request was sent. */
export interface Granted {
  readonly kind: 'granted';
  readonly token: number;
  readonly ttl: number;
}

/** Another claim holds the lock or is ahead in the queue. Without a notification, ask again after `retryAfter`. */
export interface Busy {
  readonly kind: 'busy';
  readonly retryAfter: number;
  /** The highest token that the server has issued, if it reports it. */
  readonly issued?: number;
}

/** The backend does not have the claim, or there is no holder to describe. */
export interface Absent {
  readonly kind: 'absent';
}

/** The backend has removed the claim. */
export interface Released {
  readonly kind: 'released';
}

/** The current holder of a lock. */
export interface Holder {
  readonly kind: 'holder';
  readonly token: number;
  readonly details: string;
  /** The time since the grant. */
  readonly age: number;
  /** The time until the lease expires. */
  readonly remaining: number;
}

/** Receives the result of a request. A backend calls it once, and never synchronously. */
export type Done<Result> = (result: Result | Failed) => void;

/** The requests of one claim. Each is idempotent, so the client may repeat it after a failure. */
export interface Ticket {
  /** Takes the lock or keeps the claim's position in the queue. A claim that does not wait leaves nothing behind. */
  acquire(done: Done<Granted | Busy>): void;
  /** Restarts the lease of a granted claim. */
  renew(done: Done<Granted | Absent>): void;
  /** Removes the claim, whether it holds the lock or waits. Never affects another claim. */
  release(done: Done<Released | Absent>): void;
}

/** A store of locks. */
export interface LockBackend {
  /** Prepares a claim without sending anything. The backend calls `wake` when it may be the claim's turn. */
  open(claim: Claim, wake: () => void): Ticket;
  /** Describes the holder of a lock. With `needsToken`, it fails instead of reporting a token that may be wrong. */
  info(key: string, done: Done<Holder | Absent>, needsToken?: boolean): void;
}
