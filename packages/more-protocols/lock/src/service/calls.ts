/** Applies `timeout`, `signal` and the closing of a handle to its calls, other than those that request a lock. */
import type { ErrorKind, TroupeError } from '@troupe/protocol';
import { type RequestOptions, withinLimits } from '@troupe/service-kit';
import { afterDeadline, type Completion, type LockScheduler, lockError } from '../index.ts';

type Action = 'read' | 'renew' | 'release';

export class Calls {
  readonly #scheduler: Pick<LockScheduler, 'after'>;
  readonly #pending = new Map<Completion, Action>();

  constructor(scheduler: LockScheduler) {
    this.#scheduler = { after: (timeout, fire) => afterDeadline(scheduler, timeout, fire) };
  }

  /** Runs a request, and settles the promise even if the handle's timers have stopped. */
  track(action: Action, send: (done: Completion) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const complete: Completion = (error) => {
        this.#pending.delete(complete);
        if (error === null) resolve();
        else reject(error);
      };
      this.#pending.set(complete, action);
      send(complete);
    });
  }

  /** Calls `begin` unless the signal has aborted, and waits for it within the limits. The request is not interrupted. */
  async limit(action: Action, key: string, options: RequestOptions, begin: () => Promise<void>): Promise<void> {
    const { timeout = Infinity, signal } = options;
    if (signal?.aborted === true) throw cancelled(key, signal);
    await withinLimits(this.#scheduler, timeout, signal, begin, (reason) => {
      if (reason === 'cancelled') return cancelled(key, signal, kindOf(action));
      const message = `Cannot ${action} the lock '${key}': the backend did not answer within ${timeout} ms.`;
      return lockError('TROUPE_LOCK_TIMEOUT', message, { key, timeout }, undefined, kindOf(action));
    });
  }

  /** Rejects the calls in flight. */
  close(): void {
    for (const [complete, action] of this.#pending) complete(closed(kindOf(action)));
  }
}

/** The kind of the error that ends the wait for a request in flight, if it is not the usual one. */
const kindOf = (action: Action): ErrorKind | undefined => (action === 'read' ? undefined : 'outcome-unknown');

export function closed(kind?: ErrorKind): TroupeError {
  const message = 'The lock handle is closed, or its system or actor has stopped. Open another handle.';
  return lockError('TROUPE_LOCK_CLOSED', message, {}, undefined, kind);
}

export function cancelled(key: string, signal: AbortSignal | undefined, kind?: ErrorKind): TroupeError {
  const message = `The request for the lock '${key}' was cancelled by its signal.`;
  return lockError('TROUPE_LOCK_CANCELLED', message, { key }, signal?.reason, kind);
}
