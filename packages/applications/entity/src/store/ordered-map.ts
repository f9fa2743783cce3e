/**
 * Reads a plain `Map` in key order. A small map is indexed by its first such read. A large one is indexed as it grows,
 * because sorting all of its keys would block the thread.
 */

import { threshold } from '@troupe/protocol/internal';
import { OrderedKeys } from '@troupe/state-machine';

const UNINDEXED_MAX = threshold('entity.ordered-map.unindexedMax', 1_024, [1, 2, 5]);

const indexes = new WeakMap<ReadonlyMap<string, unknown>, OrderedKeys>();

/** Sets a key, or deletes it if the value is undefined. Every change to an ordered map must go through here. */
export function setOrdered<Value>(map: Map<string, Value>, key: string, value: Value | undefined): void {
  const { size } = map;
  if (value === undefined) map.delete(key);
  else map.set(key, value);
  if (map.size > size) (map.size > UNINDEXED_MAX.value ? indexOf(map) : indexes.get(map))?.add(key);
  else if (map.size < size) indexes.get(map)?.delete(key);
}

/** Indexes a map that was not built by `setOrdered`, in steps. The map must not change meanwhile. */
export function* buildIndex(map: ReadonlyMap<string, unknown>): Generator<void, void, void> {
  if (map.size <= UNINDEXED_MAX.value) return;
  const index = new OrderedKeys();
  let count = 0;
  for (const key of map.keys()) {
    index.add(key);
    if (++count % UNINDEXED_MAX.value === 0) yield;
  }
  indexes.set(map, index);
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
