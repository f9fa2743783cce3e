/** Decides how many further copies of its state a member can hold. */
import { types } from 'node:util';
import type { Context } from '@troupe/actors';
import { fieldOf, isObject } from './state-difference.ts';

/** A check that takes less is part of the work that a full member must have room for. @units bytes */
const NEGLIGIBLE_BYTES = 4 << 20;
/** The estimated size of a state, for each byte of its snapshot. A compressed snapshot needs the sample as well. */
const HEAP_PER_BYTE = 4;
const SAMPLE = { values: 4_096, perObject: 32, depth: 16 } as const;
/** Typical sizes in V8. @units bytes */
const SIZE = { value: 16, object: 48 } as const;

/**
 * Returns how many further states fit, up to `wanted`. Restoring and comparing take about as much memory as one more.
 *
 * @param bytes the size of the state's snapshot
 */
export function copiesThatFit(ctx: Context, state: unknown, bytes: number, wanted: number): number {
  const { host, nodes } = ctx.cell.kernel;
  const { memory } = host;
  if (memory === undefined) return wanted;
  const sampled = sampledSize(state, SAMPLE.values, SAMPLE.depth);
  const estimate = Math.max(sampled, HEAP_PER_BYTE * bytes);
  let live: number | undefined;

  const fitsHeap = (states: number): boolean => {
    const { resource, used, limit } = memory(0);
    // The gauge knows the use only as of the last garbage collection, which may have run during another check.
    if (resource !== 'heap' || Math.max(used, sampled) + states * estimate < limit) return true;
    live ??= host.collectGarbage?.() ?? used;
    return live + states * Math.max(bytes, Math.min(estimate, live)) < limit;
  };
  const fitsContainer = (states: number): boolean => {
    // The members on the other threads take their snapshots at about the same time.
    const reserve = states * estimate * nodes.count;
    // The gauge reports the container only if that is the scarcer resource.
    const { resource, used, limit } = memory(reserve);
    return resource !== 'container' || Math.min(used, (1 + states) * (used - reserve)) < limit;
  };
  const fits = (states: number): boolean =>
    states * estimate < NEGLIGIBLE_BYTES || (fitsHeap(states) && fitsContainer(states));

  let copies = wanted;
  while (copies > 0 && !fits(copies + 1)) copies--;
  return copies;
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
