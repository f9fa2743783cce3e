/**
 * What every service's client knows about one call: its deadline, its signal, its backoff, whether it may have had an
 * effect, and how many servers crashed while they had it. A service supplies the routing, batching and error codes.
 *
 * A record reads no clock and sets no timer unless it is asked to wait, so a batch of calls can share both. Times are
 * milliseconds on any one clock.
 */

import { onAbort } from '@troupe/actors/internal';
import { type ErrorKind, isTroupeError } from '@troupe/protocol';
import { nextPause, type PauseRange } from '@troupe/protocol/internal';
import type { Cancel, Scheduler } from '../client-host.ts';
import { isLoss, isLostTooOften, LOSSES_MAX } from './losses.ts';

/** Why a caller stopped waiting. It is also the kind of the error, if the call had no effect. */
export type GiveUpReason = 'cancelled' | 'timeout';

/** @internal The state of one call, across all of its attempts. */
export class CallRecord {
  /** It may be 0 or Infinity. */
  declare readonly timeout: number;
  declare readonly signal: AbortSignal | undefined;
  /** Whether the call changes anything. The outcome of a read is never unknown. */
  declare readonly isWrite: boolean;
  /** 0 until `start`. */
  declare deadline: number;
  /** Whether the caller has its result or has stopped waiting. Nothing more is sent for it then. */
  declare isSettled: boolean;
  /** Whether an attempt that has ended may have reached a server. */
  declare isUnsure: boolean;
  /** How many times a server crashed while it had the call. */
  declare losses: number;
  /** How the last attempt ended. */
  declare last: unknown;
  declare private attemptsInFlight: number;
  declare private lastPause: number;
  declare private crashes: { readonly node: unknown; readonly at: number }[] | undefined;
  declare private stopListening: Cancel | undefined;

  constructor(timeout: number, signal: AbortSignal | undefined, isWrite: boolean) {
    this.timeout = timeout;
    this.signal = signal;
    this.isWrite = isWrite;
    this.deadline = 0;
    this.isSettled = false;
    this.isUnsure = false;
    this.losses = 0;
    this.last = undefined;
    this.attemptsInFlight = 0;
    this.lastPause = 0;
    this.crashes = undefined;
    this.stopListening = undefined;
  }

  /** Starts the timeout. */
  start(now: number): this {
    // A virtual clock starts at 0, which must not look like a call that has not started.
    this.deadline = now + this.timeout || -1;
    return this;
  }

  get isStarted(): boolean {
    return this.deadline !== 0;
  }

  timeLeft(now: number): number {
    return this.isStarted ? Math.max(0, this.deadline - now) : this.timeout;
  }

  isOverdue(now: number): boolean {
    return this.isStarted && this.deadline <= now;
  }

  get isCancelled(): boolean {
    return this.signal?.aborted === true;
  }

  /** Whether the caller still waits, so that another attempt is useful. */
  isAwaited(now: number): boolean {
    return !this.isSettled && !this.isCancelled && !this.isOverdue(now);
  }

  /** Calls `abort` if the signal aborts before the call settles. */
  endWith(signal: AbortSignal, abort: () => void): void {
    this.stopListening = onAbort(signal, abort);
  }

  /** Records that the caller no longer waits. */
  settle(): void {
    this.isSettled = true;
    this.stopListening?.();
  }

  beginAttempt(): void {
    this.attemptsInFlight++;
  }

  /** @param mayHaveArrived false if no server has acted on the attempt, and none will */
  endAttempt(mayHaveArrived: boolean): void {
    this.attemptsInFlight--;
    if (mayHaveArrived) this.isUnsure = true;
  }

  /** Whether the call may have taken effect, or may still. Work that does not report its attempts sets it instead. */
  get mayHaveEffect(): boolean {
    return this.isWrite && (this.isUnsure || this.attemptsInFlight > 0);
  }

  set mayHaveEffect(value: boolean) {
    this.isUnsure = value;
  }

  /** Returns the kind of the error for a call that ends without an answer, for the given reason. */
  kindFor(reason: ErrorKind): ErrorKind {
    return this.mayHaveEffect ? 'outcome-unknown' : reason;
  }

  /**
   * Counts an attempt's error if its server crashed. One crash counts once, however many attempts were lost with it.
   *
   * @param servers how many servers could have received the call
   * @returns true if the call is probably the cause of the crashes, and must not be sent again
   */
  countLoss(error: unknown, servers: number, sentAt: number, now: number): boolean {
    if (!isLoss(error)) return false;
    const { node } = error.data;
    const crashes = (this.crashes ??= []);
    if (!crashes.some((crash) => crash.node === node && crash.at >= sentAt))
      this.losses = crashes.push({ node, at: now });
    // Many servers can share one node, whose restart limit is then reached before a majority has been counted.
    return isLostTooOften(this.losses, servers) || crashes.filter((crash) => crash.node === node).length >= LOSSES_MAX;
  }

  /** Returns the length of the next pause between attempts. It ends by the deadline. */
  backoff(range: PauseRange, now: number): number {
    this.lastPause = nextPause(range, this.lastPause);
    return Math.min(this.lastPause, Math.ceil(this.timeLeft(now)));
  }

  /** Waits before the next attempt. The wait ends early if the signal aborts or the handle closes. */
  async pause(handle: PausingHandle, range: PauseRange): Promise<void> {
    const now = handle.host.now();
    if (!this.isAwaited(now)) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancels = [handle.host.after(this.backoff(range, now), resolve), handle.onClose(resolve)];
    if (this.signal !== undefined) cancels.push(onAbort(this.signal, resolve));
    await promise;
    for (const cancel of cancels) cancel();
  }

  /**
   * Waits for `work` until the timeout expires or the signal aborts. The work is not interrupted, and does not start if
   * the signal has already aborted.
   *
   * @param errorFor returns the service's own error to reject with
   */
  async limit<T>(
    scheduler: Pick<Scheduler, 'after'>,
    work: () => Promise<T>,
    errorFor: (reason: GiveUpReason) => Error,
  ): Promise<T> {
    const { timeout, signal } = this;
    if (this.isCancelled) throw errorFor('cancelled');
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const end = (reason: GiveUpReason): void => {
      this.settle();
      // The rejection takes one microtask, as the work's result does, so that work which has already finished wins.
      void Promise.resolve(errorFor(reason)).then(reject);
    };
    const cancelTimer = timeout === Infinity ? undefined : scheduler.after(timeout, () => end('timeout'));
    if (signal !== undefined) this.endWith(signal, () => end('cancelled'));
    try {
      work().then(resolve, reject);
      return await promise;
    } finally {
      cancelTimer?.();
      this.stopListening?.();
    }
  }
}

/** @internal The part of a `Lifetime` that a pause needs. */
export interface PausingHandle {
  readonly host: Pick<Scheduler, 'now' | 'after'>;
  onClose(listener: () => void): Cancel;
}

const WITHOUT_EFFECT: readonly ErrorKind[] = [
  'cancelled',
  'timeout',
  'unavailable',
  'not-running',
  'closed',
  'overloaded',
];

/** Whether another service's error shows that the call to it had no effect. It is the inverse of `kindFor`. */
export function hadNoEffect(error: unknown): boolean {
  return isTroupeError(error) && WITHOUT_EFFECT.includes(error.kind);
}
