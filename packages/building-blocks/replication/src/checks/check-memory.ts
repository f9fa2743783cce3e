/** Decides whether a member can hold further copies of its state. */
import { types } from 'node:util';
import type { Context } from '@troupe/actors';
import { threshold } from '@troupe/protocol/internal';
import { fieldOf, isObject } from './state-difference.ts';

/** The memory that a check may take, even if more is free. @units bytes */
const CHECK_BYTES_MAX = threshold('replication.check-memory.checkBytesMax', Infinity, [0]);
/** A check that takes less is part of the work that a full member must have room for. @units bytes */
const NEGLIGIBLE_BYTES = 4 << 20;
/** The estimated size of a state, for each byte of its snapshot. A compressed snapshot needs the sample as well. */
const HEAP_PER_BYTE = 4;
const SAMPLE = { values: 4_096, perObject: 32, depth: 16 } as const;
/** Typical sizes in V8. @units bytes */
const SIZE = { value: 16, object: 48 } as const;

/**
 * @param bytes the size of the state's snapshot
 * @param copies the number of further states. Restoring one takes about as much memory again.
 */
export function hasMemoryFor(ctx: Context, state: unknown, bytes: number, copies = 1): boolean {
  const { host } = ctx.cell.kernel;
  if (CHECK_BYTES_MAX.value === 0) return false;
  if (host.memory === undefined) return true;
  const sampled = sampledSize(state, SAMPLE.values, SAMPLE.depth);
  const needed = (copies + 1) * Math.max(sampled, HEAP_PER_BYTE * bytes);
  if (needed < NEGLIGIBLE_BYTES) return true;
  // The gauge knows the use only as of the last garbage collection.
  const { used, limit } = host.memory(0);
  if (Math.max(used, sampled) + needed >= limit) return false;
  // It reports the container only if that is the scarcer resource.
  const reserved = host.memory(needed);
  return reserved.resource === 'heap' || reserved.used < reserved.limit;
}

/** Extrapolates the size of a value on the heap from the first parts of each object. An object counts once. */
function sampledSize(value: unknown, allowed: number, depth: number, seen = new Set<object>()): number {
  if (!isObject(value)) return SIZE.value + (typeof value === 'string' ? value.length : 0);
  if (seen.has(value)) return SIZE.value;
  if (allowed < 1 || depth === 0 || ArrayBuffer.isView(value)) return SIZE.object;
  seen.add(value);
  const [count, parts] = partsOf(value);
  const sample = parts.take(Math.min(SAMPLE.perObject, Math.ceil(allowed))).toArray();
  const share = allowed / Math.max(1, sample.filter(isObject).length);
  const sum = sample.reduce((total: number, part) => total + sampledSize(part, share, depth - 1, seen), 0);
  return SIZE.object + (sum * count) / Math.max(1, sample.length);
}

function partsOf(object: object): readonly [count: number, parts: IteratorObject<unknown>] {
  if (Array.isArray(object)) return [object.length, object.values()];
  if (types.isSet(object)) return [object.size, object.values()];
  if (types.isMap(object)) return [2 * object.size, object.entries().flatMap((entry) => entry.values())];
  const keys = Object.keys(object);
  return [keys.length, keys.values().map((key) => fieldOf(object, key))];
}
