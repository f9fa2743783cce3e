/**
 * A step and its compensation share one idempotency key, so that a participant can pair them. A service that
 * deduplicates by that key must not take the compensation's call for a repeat of the step's.
 */

import type { BareKernel } from '@troupe/actors/host';

type AbortState = Pick<AbortSignal, 'aborted'>;

class Compensations {
  /** The signal of the latest attempt, by key. */
  readonly running = new Map<string, AbortState>();
}

/** Calls a compensation. Until it ends or `signal` aborts, `isCompensationKey` recognizes its key on this node. */
export async function runCompensation(
  kernel: BareKernel,
  key: string,
  signal: AbortState,
  compensate: () => unknown,
): Promise<void> {
  const { running } = kernel.use(Compensations);
  running.set(key, signal);
  try {
    await compensate();
  } finally {
    if (running.get(key) === signal) running.delete(key);
  }
}

/** Whether a request id contains the key of a compensation that is running on this node. */
export function isCompensationKey(kernel: BareKernel, id: string): boolean {
  const { running } = kernel.use(Compensations);
  if (running.get(id)?.aborted === false) return true;
  for (const [key, { aborted }] of running)
    if (aborted) running.delete(key);
    else if (contains(id, key)) return true;
  return false;
}

/** The key of the step `pay` is not contained in that of `payout`, nor a key of `Order` in one of `BackOrder`. */
function contains(id: string, key: string): boolean {
  const at = id.indexOf(key);
  return at !== -1 && !/[a-z0-9]/i.test(id.charAt(at - 1) + id.charAt(at + key.length));
}
