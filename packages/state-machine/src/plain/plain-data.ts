/** What is plain data to a replicated machine, measured, compared and copied as it is in memory. `plain-bytes.ts` makes bytes of it. */
import { fingerprint, PLAIN_DEPTH_MAX } from '@troupe/protocol';
import { decimalLength } from './decimal-length.ts';

type ViewConstructor = new (buffer: ArrayBuffer) => ArrayBufferView;
/** What is written of one is its place here. */
export const VIEWS: readonly ViewConstructor[] = [
  Uint8Array,
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];

/**
 * About how many bytes a value takes, in memory and encoded: the same on every member. Null where it is no plain data. Nothing is
 * counted beyond `most`: lists that each hold the next one twice are sent in a few bytes, and looked through without end.
 *
 * @units bytes
 */
export function plainSize(value: unknown, most = Number.POSITIVE_INFINITY): number | null {
  try {
    return sizeWith(value, 0, 0, most);
  } catch (error) {
    if (error !== NOT_PLAIN) throw error;
    return null;
  }
}

const WORD = 8;
/** Thrown, since it ends the walk: in a list that holds itself twice, each level would double it. */
const NOT_PLAIN = Symbol('no plain data');

function sizeWith(value: unknown, depth: number, before: number, most: number): number {
  if (before > most) return before;
  const size = before + WORD;
  switch (typeof value) {
    case 'string':
      return size + value.length;
    case 'bigint':
      return size + decimalLength(value);
    case 'function':
    case 'symbol':
      throw NOT_PLAIN;
    case 'object':
      return value === null ? size : sizeWithParts(value, depth, size, most);
    default:
      return size;
  }
}

function sizeWithParts(value: object, depth: number, before: number, most: number): number {
  if (depth > PLAIN_DEPTH_MAX) throw NOT_PLAIN;
  let size = before;
  if (Array.isArray(value) || value instanceof Set)
    for (const item of value) {
      // A list of holes is sent in a few bytes, however long it is.
      if (size > most) break;
      size = sizeWith(item, depth + 1, size, most);
    }
  else if (value instanceof Map)
    for (const [key, item] of value) size = sizeWith(item, depth + 1, sizeWith(key, depth + 1, size, most), most);
  else if (value instanceof ArrayBuffer) size += value.byteLength;
  else if (ArrayBuffer.isView(value) && viewIndex(value) >= 0) size += value.byteLength;
  else if (!isRecord(value)) throw NOT_PLAIN;
  else for (const key of Object.keys(value)) size = sizeWith(value[key], depth + 1, size + WORD + key.length, most);
  return size;
}

/** Whether two values of plain data have the same fingerprint, which takes a tenth of a second to make of a megabyte. */
export function isSamePlain(one: unknown, other: unknown): boolean {
  if (typeof one !== 'object' || one === null || typeof other !== 'object' || other === null)
    return Object.is(one, other);
  if (Array.isArray(one)) return Array.isArray(other) && hasSameItems(one, other, isSamePlain);
  if (one instanceof ArrayBuffer)
    return other instanceof ArrayBuffer && isSamePlain(new Uint8Array(one), new Uint8Array(other));
  if (ArrayBuffer.isView(one))
    return (
      ArrayBuffer.isView(other) &&
      viewIndex(one) === viewIndex(other) &&
      hasSameItems(one as Uint8Array, other as Uint8Array, isSameElement)
    );
  // Maps and sets: their parts have no places to be compared by.
  if (!isRecord(one)) return fingerprint(one) === fingerprint(other);
  if (!isRecord(other)) return false;
  const keys = Object.keys(one);
  return (
    keys.length === Object.keys(other).length &&
    keys.every((key) => Object.hasOwn(other, key) && isSamePlain(one[key], other[key]))
  );
}

function hasSameItems(one: ArrayLike<unknown>, other: ArrayLike<unknown>, isSame: typeof isSamePlain): boolean {
  if (one.length !== other.length) return false;
  for (let at = 0; at < one.length; at++) if (!isSame(one[at], other[at])) return false;
  return true;
}

/** The fingerprint of a view does not tell -0 from 0. */
const isSameElement = (one: unknown, other: unknown): boolean => one === other || Object.is(one, other);

/**
 * A copy that shares nothing with the value. Null where that is no plain data, as `plainToBytes` writes it. It is made for each
 * command, for which `clonePlain` would be too slow.
 */
export function plainCopy(value: unknown): { readonly copy: unknown } | null {
  try {
    return { copy: copyOf(value, 0) };
  } catch (error) {
    if (error !== NOT_PLAIN) throw error;
    return null;
  }
}

function copyOf(value: unknown, depth: number): unknown {
  if (typeof value === 'object' && value !== null) return copyOfObject(value, depth);
  if (typeof value === 'function' || typeof value === 'symbol') throw NOT_PLAIN;
  return value;
}

function copyOfObject(value: object, depth: number): object {
  if (depth > PLAIN_DEPTH_MAX) throw NOT_PLAIN;
  // First: most results are a few fields of text and numbers.
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) {
    const copy: Record<string, unknown> = prototype === null ? Object.assign(Object.create(null), value) : { ...value };
    for (const key in copy) {
      const item = copy[key];
      if (typeof item !== 'string' && typeof item !== 'number') copy[key] = copyOf(item, depth + 1);
    }
    return copy;
  }
  const part = (item: unknown): unknown => copyOf(item, depth + 1);
  // Holes are filled, as by bytes: else a member that was restored would have another list than the others.
  if (Array.isArray(value)) return [...value].map(part);
  if (value instanceof Map) return new Map(Array.from(value, ([key, item]) => [part(key), part(item)]));
  if (value instanceof Set) return new Set(Array.from(value, part));
  if (value instanceof ArrayBuffer) return value.slice(0);
  if (ArrayBuffer.isView(value)) return copyOfView(value);
  throw NOT_PLAIN;
}

/** By its constructor: the `slice` of a Buffer shares its memory. */
function copyOfView(value: ArrayBufferView): ArrayBufferView {
  const View = VIEWS[viewIndex(value)];
  if (View === undefined) throw NOT_PLAIN;
  return new View(value as unknown as ArrayBuffer);
}

export function isRecord(value: object): value is Record<string, unknown> {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return prototype === null || prototype === Object.prototype;
}

export function viewIndex(value: ArrayBufferView): number {
  return VIEWS.findIndex((view) => value instanceof view);
}
