/** A command or query that is waiting for its result. */
import type { ClientSession } from './client-session.ts';

/** A queued or in-flight call with its callbacks and retry state. */
export class PendingCall {
  declare readonly data: unknown;
  declare readonly bytes: number;
  /** @units milliseconds */
  declare readonly timeout: number;
  /** 0 until the end of the turn in which the call was made. @units milliseconds */
  deadline = 0;
  /** The batch in which it was last sent. */
  batch: { readonly isGivenUp: boolean } | undefined = undefined;
  isSettled = false;
  /** Its batch could not be encoded, so it is sent alone to find the call at fault. */
  isAlone = false;
  /** An earlier attempt may have taken effect. */
  isUnsure = false;
  /** How many replicas went down while it was in flight to them. Only queries count this. */
  losses = 0;
  /** How the last attempt ended. */
  last: unknown = undefined;
  /** The session that `sequence` belongs to. */
  session: ClientSession | undefined = undefined;
  sequence = 0;
  /** It is sent only after this many unknown outcomes are settled. */
  settledMin = 0;
  declare private readonly resolve: (result: unknown) => void;
  declare private readonly reject: (error: unknown) => void;
  private release: (() => void) | undefined = undefined;

  constructor(
    data: unknown,
    bytes: number,
    timeout: number,
    resolve: (result: unknown) => void,
    reject: (error: unknown) => void,
  ) {
    this.data = data;
    this.bytes = bytes;
    this.timeout = timeout;
    this.resolve = resolve;
    this.reject = reject;
  }

  /** Whether an attempt may have taken effect, or may still. */
  get mayBeDone(): boolean {
    return this.isUnsure || this.batch?.isGivenUp === false;
  }

  /** Calls `abort` if the signal aborts before the call settles. */
  endWith(signal: AbortSignal, abort: () => void): void {
    const aborts = abortsBy(signal);
    if (aborts.size === 0) signal.addEventListener('abort', abortAll);
    aborts.add(abort);
    this.release = () => {
      aborts.delete(abort);
      if (aborts.size === 0) signal.removeEventListener('abort', abortAll);
    };
  }

  succeed(result: unknown): void {
    this.settle();
    this.resolve(result);
  }

  fail(error: unknown): void {
    this.settle();
    this.reject(error);
  }

  private settle(): void {
    this.isSettled = true;
    this.release?.();
    this.session?.end(this.sequence);
  }
}

/**
 * Calls that share a signal share one listener, because adding or removing a listener scans all of a signal's
 * listeners.
 */
const waiting = new WeakMap<AbortSignal, Set<() => void>>();

function abortsBy(signal: AbortSignal): Set<() => void> {
  let aborts = waiting.get(signal);
  if (aborts === undefined) waiting.set(signal, (aborts = new Set()));
  return aborts;
}

function abortAll(this: AbortSignal): void {
  for (const abort of abortsBy(this)) abort();
}
