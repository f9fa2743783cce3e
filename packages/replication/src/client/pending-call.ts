/** One command, or one query, that waits for its end. */
import type { ClientSession } from './client-session.ts';

export class PendingCall {
  declare readonly data: unknown;
  declare readonly bytes: number;
  /** @units milliseconds */
  declare readonly timeout: number;
  /** 0 until the end of the turn in which it was made. @units milliseconds */
  deadline = 0;
  /** In which it was sent last. */
  batch: { readonly isGivenUp: boolean } | undefined = undefined;
  isSettled = false;
  /** Its batch could not be answered: whether that is its own fault shows once it goes by itself. */
  isAlone = false;
  /** An attempt ended without saying whether it was done. */
  isUnsure = false;
  /** How the last attempt ended. */
  last: unknown = undefined;
  /** Whose number a command has. */
  session: ClientSession | undefined = undefined;
  sequence = 0;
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

  /** An attempt may have done it, or may yet. */
  get mayBeDone(): boolean {
    return this.isUnsure || this.batch?.isGivenUp === false;
  }

  /** Calls back where the signal is aborted before the end. */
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

/** Calls that share a signal share a listener: a signal looks through all that it has for each that is added, or removed. */
const waiting = new WeakMap<AbortSignal, Set<() => void>>();

function abortsBy(signal: AbortSignal): Set<() => void> {
  let aborts = waiting.get(signal);
  if (aborts === undefined) waiting.set(signal, (aborts = new Set()));
  return aborts;
}

function abortAll(this: AbortSignal): void {
  for (const abort of abortsBy(this)) abort();
}
