/** Carries the values of actors through logs, sessions and the state of a core, which take only plain data. */
import { decodeValue, encodeValue, type ValueInspector } from '@troupe/codec';
import { registerClass } from '@troupe/protocol';
import { isBuiltIn, threshold } from '@troupe/protocol/internal';
import { plainCopy } from '@troupe/state-machine';
import { isPlainTree } from '@troupe/state-machine/internal';
import { CORE_INSPECTOR, notStorable } from './table/values.ts';

/** A plain copy of a value, or the value's bytes. */
export type Packed = { readonly copy: unknown } | Uint8Array;
export type Packer = (value: unknown, root: string) => Packed;

/** Takes the place of a payload or a result in a message or a record. No user's value can be mistaken for it. */
export class EncodedValue {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

registerClass('troupe:ProtocolValue 1', EncodedValue, {
  encode: ({ bytes }) => bytes,
  decode: (bytes) => new EncodedValue(bytes),
});

/** A value with at most this many parts travels faster as it is, because the calls of a batch share their shapes. */
const PARTS_MAX = threshold('compose.packing.partsMax', 24, [1, 4]);

/** @param root the name of the value in error messages @throws TROUPE_NOT_PLAIN_DATA */
export function bytesOf(value: unknown, root: string, inspector: ValueInspector = CORE_INSPECTOR): Uint8Array {
  try {
    return encodeValue(value, { inspector, root });
  } catch (cause) {
    throw notStorable(cause);
  }
}

/** Returns a copy of a plain tree, or else the value's bytes. @throws TROUPE_NOT_PLAIN_DATA */
export function pack(
  value: unknown,
  root: string,
  toBytes: (value: unknown, root: string) => Uint8Array = bytesOf,
): Packed {
  return value instanceof EncodedValue ? value.bytes : (plainTreeOf(value) ?? toBytes(value, root));
}

/** Like `pack`, for a value that leaves its thread. A large one is encoded, so that no later step walks it. */
export function packToSend(value: unknown, root: string, inspector: ValueInspector = CORE_INSPECTOR): Packed {
  if (value instanceof EncodedValue) return value.bytes;
  const isSmall = partsLeft(value, PARTS_MAX.value, inspector) >= 0;
  return (isSmall && plainTreeOf(value)) || bytesOf(value, root, inspector);
}

/** Returns a copy of the value that was packed. */
export function unpack(value: unknown): unknown {
  const packed = value as Packed;
  return 'copy' in packed ? copyData(packed.copy) : decodeValue(packed);
}

/** Copies any value that can be stored, and decodes an `EncodedValue`. @throws TROUPE_NOT_PLAIN_DATA */
export function copyData<T>(value: T, root = 'value'): T {
  const packed = pack(value, root);
  return ('copy' in packed ? packed.copy : decodeValue(packed)) as T;
}

const plainTreeOf = (value: unknown): Packed | undefined => (isPlainTree(value) && plainCopy(value)) || undefined;

/** Subtracts the parts of a value until the result is negative. So does a part that only the codec would reject. */
function partsLeft(value: unknown, before: number, inspector: ValueInspector): number {
  let left = before - 1;
  if (typeof value !== 'object' || value === null || left < 0) return left;
  if (inspector.isProxy(value)) return -1;
  if (ArrayBuffer.isView(value)) return isBuiltIn(value.buffer, ArrayBuffer) ? left : -1;
  if (Array.isArray(value) || value instanceof Map || value instanceof Set) {
    for (const part of value) if ((left = partsLeft(part, left, inspector)) < 0) break;
  } else
    for (const key in value)
      if ((left = partsLeft((value as Record<string, unknown>)[key], left, inspector)) < 0) break;
  return left;
}
