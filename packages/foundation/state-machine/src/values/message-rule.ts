/**
 * The message rule: a call and its result may hold whatever a message can, and values are compared with the codec's
 * equality. Release 0.8 turned both into trees of plain data.
 *
 * The log entry decides which rule applies, so that a replay of that release's log gives the same results. The rule
 * holds for the duration of the call, and not in an argument, because a user's machine may stand between the member and
 * a key-value machine.
 */
import { isRecord } from '@troupe/protocol/internal';
import { plainCopy, plainSize } from '../plain/plain-data.ts';
import { isPlainTree } from '../plain/plain-tree.ts';
import { treeCopy } from '../plain/tree-copy.ts';
import { EncodedValue, valueCodec } from './encoded-value.ts';

let isInForce = false;

/** Whether the call that is being applied follows the message rule. */
export const followsMessageRule = (): boolean => isInForce;

/** Runs `apply(first, second)` under the message rule. The caller must have supplied the codec. */
export function underMessageRule<A, B, Result>(apply: (first: A, second: B) => Result, first: A, second: B): Result {
  // Assert it here, because the machine takes any failure of the codec for a bad value.
  valueCodec();
  const outer = isInForce;
  isInForce = true;
  try {
    return apply(first, second);
  } finally {
    isInForce = outer;
  }
}

/**
 * Returns the form in which a member keeps a value. Under the message rule, it encodes a value that is no plain tree. A
 * value that a message could not carry is left for the caller to reject.
 *
 * @param isCompared see `ValueCodec.encode`
 */
export function keptForm(value: unknown, isCompared = true): unknown {
  if (typeof value !== 'object' || value === null || !isInForce || isFlat(value)) return value;
  try {
    if (isPlainTree(value, true)) return value;
    const codec = valueCodec();
    const bytes = codec.encode(value, isCompared);
    // The `decode` function of a class may throw.
    codec.decode(bytes);
    return new EncodedValue(bytes);
  } catch {
    return value;
  }
}

/** Like `keptForm`, but plain data stays as it is, and so becomes a tree when it is serialized. */
export const keptTree = (value: unknown, bytesMax: number): unknown =>
  isInForce && plainSize(value, bytesMax) === null ? keptForm(value) : value;

/** Returns the `keptForm` of a value in `copy`, which shares nothing that can change, or null if there is none. */
export function keptCopy(value: unknown): { readonly copy: unknown } | null {
  if (typeof value !== 'object' || !isInForce) return plainCopy(value);
  const tree = treeCopy(value);
  return typeof tree === 'object' ? tree : plainCopy(keptForm(value, false));
}

/** Most results are records of primitives. */
function isFlat(value: object): boolean {
  if (!isRecord(value)) return value instanceof EncodedValue;
  for (const key in value) if (typeof value[key] === 'object' && value[key] !== null) return false;
  return true;
}
