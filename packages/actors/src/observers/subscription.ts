/** What a program listens to, until it no longer wants to. */

import { mustBeObject, mustBeSignal, mustHaveOnly } from '../option.ts';

/** Ends what it was given for: by a call, by `using`, or by the signal that was given. Ending twice does nothing. */
export type Subscription = (() => void) & Disposable;

export interface SubscriptionOptions {
  /** Ends it when it aborts; where it has, nothing begins. */
  readonly signal?: AbortSignal;
}

/** @throws TROUPE_OPTION_INVALID */
export function subscription(begin: () => () => void, options: SubscriptionOptions | undefined): Subscription {
  if (options !== undefined) {
    mustBeObject('the last argument', options);
    mustHaveOnly('a subscription', options, ['signal']);
  }
  const signal = options?.signal;
  mustBeSignal(signal);
  let end: (() => void) | undefined = signal?.aborted ? undefined : begin();
  const once = (): void => {
    signal?.removeEventListener('abort', once);
    const ending = end;
    end = undefined;
    ending?.();
  };
  // What begins may call back at once, and be told then that this was enough.
  if (signal?.aborted) once();
  else signal?.addEventListener('abort', once);
  return Object.assign(once, { [Symbol.dispose]: once });
}

/**
 * Whom to tell of something: those who listen as it happens, but for whom has left before its turn. Who comes meanwhile hears of what
 * comes next: one that ends and begins anew each time would be told of the same for ever.
 */
export function* listening<T>(listeners: ReadonlySet<T>): Iterable<T> {
  for (const listener of [...listeners]) if (listeners.has(listener)) yield listener;
}
