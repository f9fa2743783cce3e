/** Calls that share a signal share one listener, because adding or removing a listener scans all of a signal's listeners. */
import type { Cancel } from '../client-host.ts';

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `listener` when a signal aborts. It is never called for a signal that has already aborted. */
export function onAbort(signal: AbortSignal, listener: () => void): Cancel {
  const shared = listeners.get(signal) ?? new Set();
  if (shared.size === 0) {
    listeners.set(signal, shared);
    signal.addEventListener('abort', notify);
  }
  shared.add(listener);
  return () => {
    shared.delete(listener);
    if (shared.size === 0) signal.removeEventListener('abort', notify);
  };
}

function notify(this: AbortSignal): void {
  for (const listener of listeners.get(this) ?? []) listener();
}
