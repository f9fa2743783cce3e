/** Reads a plain `Map` in key order. The index is built by the first such read, and kept up to date from then on. */

import { OrderedKeys } from '@troupe/state-machine';

const indexes = new WeakMap<ReadonlyMap<string, unknown>, OrderedKeys>();

/** Sets a key, or deletes it if the value is undefined. Every change to an ordered map must go through here. */
export function setOrdered<Value>(map: Map<string, Value>, key: string, value: Value | undefined): void {
  const { size } = map;
  if (value === undefined) map.delete(key);
  else map.set(key, value);
  if (map.size > size) indexes.get(map)?.add(key);
  else if (map.size < size) indexes.get(map)?.delete(key);
}

/** Yields the entries with keys from `start` (inclusive) to `end` (exclusive). */
export function* entriesBetween<Value>(
  map: ReadonlyMap<string, Value> | undefined,
  start = '',
  end: string | undefined = undefined,
  reverse = false,
): Generator<readonly [key: string, value: Value], void> {
  if (map === undefined) return;
  const index = indexOf(map);
  for (const key of reverse ? index.before(end) : index.from(start)) {
    if (key < start || (end !== undefined && key >= end)) return;
    yield [key, map.get(key) as Value];
  }
}

function indexOf(map: ReadonlyMap<string, unknown>): OrderedKeys {
  const known = indexes.get(map);
  if (known !== undefined) return known;
  const index = new OrderedKeys();
  for (const key of [...map.keys()].sort()) index.append(key);
  indexes.set(map, index);
  return index;
}
