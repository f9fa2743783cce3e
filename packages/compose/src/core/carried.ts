/**
 * The payloads and results that the members of a protocol exchange. Each is a plain copy or an `EncodedValue`, which
 * `copyData` decodes for a handler or a generator.
 */
import type { ValueInspector } from '@troupe/codec';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { copyIfPlain } from './legacy/plain-values.ts';
import { failed, type HandlerFailure, type HandlerReply } from './outcome.ts';
import { bytesOf, EncodedValue, packToSend } from './packing.ts';
import type { Answer, Writes } from './state.ts';

/** The format of a record that has an encoded payload. Release 0.8 rejects it. */
export const ENCODED_FORMAT = 3;

/** By the state of a member. Only a service knows the releases of the other members. */
const guards = new WeakMap<object, () => boolean>();

/** @param allDecode returns whether every process can read an `EncodedValue` */
export function guardEncoding(member: object, allDecode: () => boolean): void {
  guards.set(member, allDecode);
}

/** Encodes a value unless it is small and plain. @throws TROUPE_NOT_PLAIN_DATA */
export function carriedByAll(value: unknown, root: string, inspector?: ValueInspector): unknown {
  const packed = packToSend(value, root, inspector);
  return 'copy' in packed ? packed.copy : new EncodedValue(packed);
}

/**
 * Returns the form in which a value is sent and stored.
 *
 * @param member the state of the sender. Unless it is known that the others can decode, plain data is not encoded.
 * @throws TROUPE_NOT_PLAIN_DATA
 */
export function carried(value: unknown, root: string, member?: object): unknown {
  const allDecode = typeof value === 'object' && member !== undefined ? guards.get(member)?.() : undefined;
  if (allDecode) return carriedByAll(value, root);
  const plain = copyIfPlain(value);
  if (plain !== null) return plain.copy;
  const bytes = bytesOf(value, root);
  if (allDecode === false) throw needsUpgrade(root);
  return new EncodedValue(bytes);
}

function needsUpgrade(root: string): TroupeError {
  const message = `The ${root} is not plain data, which a process of release 0.8 in this cluster cannot read. Upgrade every process first.`;
  return new TroupeError('TROUPE_NOT_PLAIN_DATA', message);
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

/** The reply to a write does not depend on the other members, because a replay gives it again. So it is checked here. */
export function readableAnswers(member: object, answers: Answer[]): Answer[] {
  if (guards.get(member)?.() !== false) return answers;
  return answers.map(({ sequence, reply }) => ({ sequence, reply: withoutEncoding(reply) }));
}

function withoutEncoding(reply: HandlerReply): HandlerReply {
  if ('error' in reply)
    return reply.error.data instanceof EncodedValue ? { error: { ...reply.error, data: {} } } : reply;
  if (!(reply.value instanceof EncodedValue)) return reply;
  return { error: { ...failed(needsUpgrade('result'), '').error, kind: 'outcome-unknown' } };
}

export const hasEncodedPayload = ({ calls }: Writes): boolean =>
  calls.some(({ payload }) => payload instanceof EncodedValue);
