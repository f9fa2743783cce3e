import type { BareKernel } from '@troupe/actors/host';
import { RequestError } from './errors.ts';

/** Limits the wait for `work`. @throws (rejects) RequestError with status 504 */
export async function within<T>(kernel: BareKernel, timeout: number, what: string, work: Promise<T>): Promise<T> {
  const { timers, host } = kernel;
  const late = Promise.withResolvers<never>();
  const fail = (): void => late.reject(new RequestError(504, `${what} did not answer within ${timeout} ms.`));
  // If this thread was blocked, the answer may already be waiting. One more turn lets the node read it.
  const timer = timers.after(timeout, () => host.turns.later(fail));
  try {
    return await Promise.race([work, late.promise]);
  } finally {
    timers.cancel(timer);
  }
}
