/** Encodes a value on a member. PBFT compares these bytes between replicas, so they depend on nothing but the value. */
import { nodeInspector } from '@troupe/actors/internal';
import { decodeValue, Encoder } from '@troupe/codec';

const OPTIONS = { inspector: nodeInspector() } as const;
const PART_BYTES = 1 << 12;

/**
 * Returns the bytes of a value. It omits the stack of each error, which shows a replica's files and callers.
 *
 * @throws if a message could not carry the value, or if it holds a ref, or moved or shared memory
 */
export function encodeForReplicas(value: unknown): Uint8Array {
  const bytes = encode(value);
  if (errorsIn(value).length === 0) return bytes;
  const copy = decodeValue(bytes);
  for (const error of errorsIn(copy)) Reflect.deleteProperty(error, 'stack');
  return encode(copy);
}

/** Unlike that of `encodeValue`, this form is the same in every release. */
function encode(value: unknown): Uint8Array {
  const encoder = new Encoder(OPTIONS);
  const bytes = new Uint8Array(Buffer.concat([...encoder.encodeInParts(value, PART_BYTES)]));
  if (encoder.transfers.length > 0) throw new TypeError('The value cannot be stored, because it holds a moved buffer.');
  return bytes;
}

function errorsIn(root: unknown): Error[] {
  const found = new Set([root]);
  for (const value of found)
    for (const part of partsOf(value)) if (typeof part === 'object' && part !== null) found.add(part);
  return [...found].filter(Error.isError);
}

function partsOf(value: unknown): Iterable<unknown> {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return [];
  if (value instanceof Map) return [...value.keys(), ...value.values()];
  if (value instanceof Set) return value;
  // The cause of an error is not enumerable.
  return Error.isError(value) ? Reflect.ownKeys(value).map((key) => Reflect.get(value, key)) : Object.values(value);
}
