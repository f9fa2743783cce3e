/**
 * A step and its compensation share one idempotency key, so that a participant can pair them. A service that
 * deduplicates by that key must not take the compensation's call for a repeat of the step's.
 */

import type { BareKernel } from '@troupe/actors/host';

class Compensations {
  /** The signal of the latest attempt, by key. */
  readonly running = new Map<string, AbortSignal>();
}

/** Calls a compensation. Until it ends or `signal` aborts, `isCompensationKey` recognizes its key on this node. */
export async function runCompensation(
  kernel: BareKernel,
  key: string,
  signal: AbortSignal,
  compensate: () => unknown,
): Promise<void> {
  const { running } = kernel.use(Compensations);
  const forget = (): unknown => running.get(key) === signal && running.delete(key);
  running.set(key, signal);
  signal.addEventListener('abort', forget);
  try {
    await compensate();
  } finally {
    forget();
  }
}

/** Whether a request id contains the key of a compensation that is running on this node. */
export function isCompensationKey(kernel: BareKernel, id: string): boolean {
  const { running } = kernel.use(Compensations);
  return running.size > 0 && (running.has(id) || running.keys().some((key) => contains(id, key)));
}

/** The key of the step `pay` is not contained in that of `payout`, nor a key of `Order` in one of `BackOrder`. */
function contains(id: string, key: string): boolean {
  const at = id.indexOf(key);
  return at !== -1 && !/[a-z0-9]/i.test(id.charAt(at - 1) + id.charAt(at + key.length));
}
