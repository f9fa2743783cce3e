/**
 * The payloads and results that the members of a protocol exchange. Each is a plain copy or an `EncodedValue`, which
 * `copyData` decodes for a handler or a generator.
 */
import type { ValueInspector } from '@troupe/codec';
import { isTroupeError } from '@troupe/protocol';
import { copyIfPlain } from './legacy/plain-values.ts';
import { failed, type HandlerFailure } from './outcome.ts';
import { bytesOf, EncodedValue, packToSend } from './packing.ts';
import type { Writes } from './state.ts';

/** The format of a record that has an encoded payload. */
export const ENCODED_FORMAT = 3;

/** The states of the members that run in a service. A core in the simulator keeps plain data readable instead. */
const serviceMembers = new WeakSet<object>();

/** Makes a member also encode large plain values, which then travel faster. */
export function encodeLargeValues(member: object): void {
  serviceMembers.add(member);
}

/** Encodes a value unless it is small and plain. @throws TROUPE_NOT_PLAIN_DATA */
export function carriedCompactly(value: unknown, root: string, inspector?: ValueInspector): unknown {
  const packed = packToSend(value, root, inspector);
  return 'copy' in packed ? packed.copy : new EncodedValue(packed);
}

/**
 * Returns the form in which a value is sent and stored.
 *
 * @param member the state of the sender. Plain data is encoded only after `encodeLargeValues`.
 * @throws TROUPE_NOT_PLAIN_DATA
 */
export function carried(value: unknown, root: string, member?: object): unknown {
  if (typeof value === 'object' && member !== undefined && serviceMembers.has(member))
    return carriedCompactly(value, root);
  const plain = copyIfPlain(value);
  return plain === null ? new EncodedValue(bytesOf(value, root)) : plain.copy;
}

/** Like `failed`, but it keeps any data of the error that `convert` accepts. */
export function failedWithData(
  thrown: unknown,
  handler: string,
  convert: (data: unknown, root: string) => unknown = carried,
): { readonly error: HandlerFailure } {
  const { error } = failed(thrown, handler);
  try {
    return { error: isTroupeError(thrown) ? { ...error, data: convert(thrown.data, 'data') as never } : error };
  } catch {
    return { error };
  }
}

export const hasEncodedPayload = ({ calls }: Writes): boolean =>
  calls.some(({ payload }) => payload instanceof EncodedValue);
