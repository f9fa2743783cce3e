/**
 * Measures, compares and copies plain data in memory. `plain-bytes.ts` serializes it. An instance of a class that was
 * registered with a codec counts as plain data.
 */
import {
  fingerprint,
  type InstanceParts,
  instanceFrom,
  instanceParts,
  isInstance,
  PLAIN_DEPTH_MAX,
} from '@troupe/protocol';
import { isBuiltIn, isRecord, localPrototypeOf } from '@troupe/protocol/internal';
import { EncodedValue } from '../values/encoded-value.ts';
import { decimalLength } from './decimal-length.ts';
import { graphSize, wordsIn } from './plain-tree.ts';

type ViewConstructor = new (buffer: ArrayBuffer) => ArrayBufferView;
/** A typed array's type is stored as its index in this list, so the order must not change. */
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
 * Returns the approximate size of a value, which is the same on every replica, or null if it is not plain data. @units
 * bytes
 *
 * @param most counting stops once the size exceeds this. Nested arrays that each hold the next one twice are small to
 * send, but take exponential time to walk.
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
/** Thrown to end the walk immediately. In an array that contains itself twice, each level would double the work. */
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
  // Members measure a stored value at each put and get, and the checks below are slow to rule out.
  if (value instanceof EncodedValue) return sizeWithInstance(partsOf(value), depth, before, most);
  if (ArrayBuffer.isView(value) && Object.getPrototypeOf(value) === Uint8Array.prototype)
    return before + value.byteLength;
  let size = before;
  if (!Array.isArray(value) && isRecord(value))
    for (const key of Object.keys(value)) size = sizeWith(value[key], depth + 1, size + WORD + key.length, most);
  else if (Array.isArray(value) || isBuiltIn(value, Set))
    for (const item of value) {
      // A sparse array is small to send, however long it is.
      if (size > most) break;
      size = sizeWith(item, depth + 1, size, most);
    }
  else if (isBuiltIn(value, Map))
    for (const [key, item] of value) size = sizeWith(item, depth + 1, sizeWith(key, depth + 1, size, most), most);
  else if (isBuiltIn(value, ArrayBuffer)) size += value.byteLength;
  else if (ArrayBuffer.isView(value) && viewIndex(value) >= 0) size += value.byteLength;
  else size = sizeWithInstance(partsOf(value), depth, size, most);
  return size;
}

const sizeWithInstance = ({ name, data }: InstanceParts, depth: number, before: number, most: number): number =>
  sizeWith(data, depth + 1, before + name.length, most);

function partsOf(value: object): InstanceParts {
  try {
    if (isInstance(value)) return instanceParts(value);
  } catch {
    // The class's `encode` function threw.
  }
  throw NOT_PLAIN;
}

/** Whether two plain values have the same fingerprint, without the cost of computing it. */
export function isSamePlain(one: unknown, other: unknown): boolean {
  if (typeof one !== 'object' || one === null || typeof other !== 'object' || other === null)
    return Object.is(one, other);
  if (Array.isArray(one)) return Array.isArray(other) && hasSameItems(one, other, isSamePlain);
  if (isBuiltIn(one, ArrayBuffer))
    return isBuiltIn(other, ArrayBuffer) && isSamePlain(new Uint8Array(one), new Uint8Array(other));
  if (ArrayBuffer.isView(one))
    return (
      ArrayBuffer.isView(other) &&
      viewIndex(one) === viewIndex(other) &&
      hasSameItems(one as Uint8Array, other as Uint8Array, isSameElement)
    );
  if (one instanceof EncodedValue) return other instanceof EncodedValue && isSamePlain(one.bytes, other.bytes);
  // The elements of maps and sets have no positions to compare by.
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

/** The fingerprint of a typed array does not distinguish -0 from 0. */
const isSameElement = (one: unknown, other: unknown): boolean => one === other || Object.is(one, other);

/**
 * A copy repeats each shared object and fills each hole, so a small value can have a huge one. A copy may have this many
 * words, and this multiple of the value's own size.
 */
const COPY_MAX = { words: 2 ** 19, factor: 64 } as const;

/** The words that a copy may still take. The value is measured only once it has used up the fixed part. */
interface Budget {
  left: number;
  unmeasured: unknown;
}

/**
 * Returns a deep copy in `copy`, or null if the value is not plain data as `plainToBytes` defines it, or if shared objects
 * or holes would make the copy vastly larger. It runs for every command, for which `clonePlain` would be too slow.
 */
export function plainCopy(value: unknown): { readonly copy: unknown } | null {
  try {
    return { copy: copyOf(value, 0, { left: COPY_MAX.words, unmeasured: value }) };
  } catch (error) {
    if (error !== NOT_PLAIN) throw error;
    return null;
  }
}

function spend(budget: Budget, words: number): void {
  if ((budget.left -= words) >= 0) return;
  if (budget.unmeasured !== undefined) budget.left += COPY_MAX.factor * graphSize(budget.unmeasured as object);
  budget.unmeasured = undefined;
  if (budget.left < 0) throw NOT_PLAIN;
}

function copyOf(value: unknown, depth: number, budget: Budget): unknown {
  if (typeof value === 'object' && value !== null) return copyOfObject(value, depth, budget);
  if (typeof value === 'function' || typeof value === 'symbol') throw NOT_PLAIN;
  return value;
}

function copyOfObject(value: object, depth: number, budget: Budget): object {
  if (depth > PLAIN_DEPTH_MAX) throw NOT_PLAIN;
  // Check the common case first: most results are small records.
  const prototype: unknown = localPrototypeOf(value);
  if (prototype === Object.prototype || isRecord(value)) {
    const copy: Record<string, unknown> =
      prototype === Object.prototype ? { ...value } : Object.assign(Object.create(null), value);
    let words = 1;
    for (const key in copy) {
      const item = copy[key];
      if (typeof item !== 'string' && typeof item !== 'number') copy[key] = copyOf(item, depth + 1, budget);
      words++;
    }
    spend(budget, words);
    return copy;
  }
  if (value instanceof EncodedValue) return value;
  const part = (item: unknown): unknown => copyOf(item, depth + 1, budget);
  if (Array.isArray(value)) {
    spend(budget, 1 + value.length);
    // Fill holes, as serialization does. Otherwise a restored replica would have a different array.
    return [...value].map(part);
  }
  spend(budget, 1 + (isBuiltIn(value, Map) || isBuiltIn(value, Set) ? value.size : wordsIn(value)));
  if (isBuiltIn(value, Map)) return new Map(Array.from(value, ([key, item]) => [part(key), part(item)]));
  if (isBuiltIn(value, Set)) return new Set(Array.from(value, part));
  if (isBuiltIn(value, ArrayBuffer)) return new Uint8Array(value).slice().buffer;
  if (ArrayBuffer.isView(value)) return copyOfView(value);
  const { name, data } = partsOf(value);
  const copy = part(data);
  try {
    return instanceFrom({ name, data: copy });
  } catch {
    throw NOT_PLAIN;
  }
}

/** Use the constructor, because a Buffer's `slice` shares memory. */
function copyOfView(value: ArrayBufferView): ArrayBufferView {
  const View = VIEWS[viewIndex(value)];
  if (View === undefined) throw NOT_PLAIN;
  return new View(value as unknown as ArrayBuffer);
}

export function viewIndex(value: ArrayBufferView): number {
  return VIEWS.findIndex((view) => isBuiltIn(value, view));
}
