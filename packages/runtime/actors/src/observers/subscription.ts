/** Cancellable subscriptions. */

import { mustBeObject, mustBeSignal, mustHaveOnly } from '../diagnostics/option.ts';
import type { Logger } from '../host/host.ts';

/** Cancels a subscription when it is called or disposed with `using`. Cancelling again has no effect. */
export type Subscription = (() => void) & Disposable;

/** Options of methods that register a listener. */
export interface SubscriptionOptions {
  /** Cancels the subscription when it aborts. If it has already aborted, the listener is never registered. */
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
  // `begin` may have called the listener synchronously, and the listener may have aborted the signal.
  if (signal?.aborted) once();
  else signal?.addEventListener('abort', once);
  return Object.assign(once, { [Symbol.dispose]: once });
}

/**
 * Yields the listeners registered when the iteration starts, except those removed before their turn. Listeners added
 * meanwhile are skipped, or one that resubscribes on every call would be called forever.
 */
export function* listening<T>(listeners: ReadonlySet<T>): Iterable<T> {
  for (const listener of [...listeners]) if (listeners.has(listener)) yield listener;
}

/** Calls a listener. Its error is logged with the text `failure`, so that it reaches neither the caller nor other listeners. */
export function notify<T>(log: Logger, failure: string, listener: (value: T) => void, value: T, fields?: object): void {
  try {
    listener(value);
  } catch (err) {
    log.error({ ...fields, err }, failure);
  }
}
