/** Copies and measures the most common values in one pass: trees of primitives, plain objects, collections and bytes. */
import { PLAIN_DEPTH_MAX } from '@troupe/protocol';
import { localPrototypeOf } from '@troupe/protocol/internal';
import { EncodedValue } from '../values/encoded-value.ts';
import { decimalLength } from './decimal-length.ts';
import { isNew, type Visited } from './plain-tree.ts';

/** Where `treeCopy` gives up. */
export interface TreeLimits {
  /** The most objects and primitives. */
  readonly parts: number;
  /** The largest size, about as `plainSize` counts it. */
  readonly bytes: number;
  /** Finds the objects that only the host can tell from a plain one, such as proxies. */
  readonly isOdd: (object: object) => boolean;
  /** Accepts Buffers, for a copy that is sent and not stored as plain data. */
  readonly keepsBuffers?: true;
}

/** A copy, and its size in bytes. */
export interface Measured {
  readonly copy: unknown;
  readonly bytes: number;
}

interface Walk {
  readonly limits: TreeLimits;
  readonly visited: Visited;
  parts: number;
  bytes: number;
  copy: unknown;
}

const WORD = 8;
const NO_LIMITS: TreeLimits = { parts: Infinity, bytes: Infinity, isOdd: () => false };
/** Returned in place of a copy. An exception would cost more than the copy of a small value. */
const STOP = Symbol('stop');

/**
 * Returns a copy that equals what a message would deliver, and that is the same after it has been stored as plain data.
 * It returns `'other'` for any other value, such as one with a `Date`, a `Buffer`, a hole or a shared object.
 */
export function treeCopy(value: unknown, limits: TreeLimits = NO_LIMITS): Measured | 'too-large' | 'other' {
  const walk: Walk = { limits, visited: [], parts: 0, bytes: 0, copy: undefined };
  try {
    walk.copy = copyOf(value, 0, walk);
  } catch {
    // A getter has thrown, which the codec reports with its path.
    return 'other';
  }
  if (isOverLimit(walk)) return 'too-large';
  return walk.copy === STOP ? 'other' : walk;
}

const isOverLimit = ({ limits, parts, bytes }: Walk): boolean => parts > limits.parts || bytes > limits.bytes;

function copyOf(value: unknown, depth: number, walk: Walk): unknown {
  walk.parts++;
  walk.bytes += WORD;
  if (typeof value === 'string') walk.bytes += value.length;
  else if (typeof value === 'bigint') walk.bytes += decimalLength(value);
  if (typeof value !== 'object' || value === null)
    return typeof value === 'function' || typeof value === 'symbol' ? STOP : value;
  if (isOverLimit(walk) || depth > PLAIN_DEPTH_MAX || walk.limits.isOdd(value)) return STOP;
  const prototype: unknown = localPrototypeOf(value);
  if (prototype === Object.prototype) return isNew(value, walk.visited) ? copyOfRecord(value, depth, walk) : STOP;
  if (prototype === Array.prototype)
    return isNew(value, walk.visited) ? copyOfArray(value as unknown[], depth, walk) : STOP;
  if (value instanceof EncodedValue) {
    walk.bytes += value.bytes.length;
    return value;
  }
  if (prototype === Map.prototype || prototype === Set.prototype)
    return isNew(value, walk.visited) ? copyOfCollection(value as Set<unknown>, depth, walk) : STOP;
  const isBuffer = walk.limits.keepsBuffers === true && value instanceof Uint8Array && 'readUInt8' in value;
  if (prototype !== Uint8Array.prototype && !isBuffer) return STOP;
  const { buffer, length } = value as Uint8Array;
  walk.bytes += length;
  // Buffers share a pool, but a message copies each one.
  const isOwn = localPrototypeOf(buffer) === ArrayBuffer.prototype && isNew(isBuffer ? value : buffer, walk.visited);
  return isOwn && !isOverLimit(walk) ? slice.call(value as Uint8Array) : STOP;
}

/** A Buffer's own `slice` would share memory. */
const { slice } = Uint8Array.prototype;

function copyOfCollection(collection: Map<unknown, unknown> | Set<unknown>, depth: number, walk: Walk): unknown {
  const copy = 'get' in collection ? new Map() : new Set();
  for (const [key, item] of collection.entries()) {
    const itsKey = copyOf(key, depth + 1, walk);
    const itsItem = copy instanceof Map && itsKey !== STOP ? copyOf(item, depth + 1, walk) : itsKey;
    if (itsItem === STOP || isOverLimit(walk)) return STOP;
    if (copy instanceof Map) copy.set(itsKey, itsItem);
    else copy.add(itsKey);
  }
  return Reflect.ownKeys(collection).length === 0 ? copy : STOP;
}

function copyOfRecord(record: object, depth: number, walk: Walk): unknown {
  if (walk.limits.parts !== Infinity) {
    // Counting the keys of a wide record is much faster than copying it only to give up.
    let { parts } = walk;
    for (const _ in record) parts++;
    if (parts > walk.limits.parts) {
      walk.parts = parts;
      return STOP;
    }
  }
  const copy: Record<string, unknown> = { ...record };
  for (const key in copy) {
    walk.bytes += WORD + key.length;
    const item = copy[key];
    const itsCopy = copyOf(item, depth + 1, walk);
    if (itsCopy === STOP) return STOP;
    if (typeof item === 'object') copy[key] = itsCopy;
  }
  return copy;
}

function copyOfArray(array: readonly unknown[], depth: number, walk: Walk): unknown {
  const copy: unknown[] = [];
  for (let at = 0; at < array.length; at++) {
    const item = copyOf(array[at], depth + 1, walk);
    if (item === STOP || (item === undefined && !(at in array)) || isOverLimit(walk)) return STOP;
    copy.push(item);
  }
  // An array with an added property has more values than elements.
  return Object.values(array).length === array.length ? copy : STOP;
}
