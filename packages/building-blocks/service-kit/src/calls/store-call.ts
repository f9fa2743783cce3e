import type { ErrorCode } from '@troupe/protocol';
import { createError } from '../errors.ts';
import type { Lifetime } from '../lifetime.ts';
import type { CallRecord, GiveUpReason } from './call-record.ts';

/**
 * Applies a call's timeout and signal, for a store that reports both with one code and tells them apart by kind.
 *
 * @param what the name of the call, such as `store.get`
 */
export function limitStoreCall<Call extends CallRecord, T>(
  { host, name: store }: Lifetime,
  code: ErrorCode,
  what: string,
  call: Call,
  work: (call: Call) => Promise<T>,
): Promise<T> {
  const errorFor = (reason: GiveUpReason): Error => {
    const why = reason === 'cancelled' ? 'the signal aborted' : `${call.timeout} ms have passed`;
    const effect = call.mayHaveEffect ? 'The change may still take effect' : 'It had no effect';
    const message = `Stopped waiting for ${what} of '${store}' because ${why}. ${effect}.`;
    return createError(code, message, { store }, call.signal?.reason, call.kindFor(reason));
  };
  return call.limit(host, () => work(call), errorFor);
}
