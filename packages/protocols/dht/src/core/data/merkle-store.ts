/**
 * A member's entries, indexed by one Merkle tree for each partition (Dynamo §4.7). A tree has a root and one level of
 * leaves. A hash is the sum of the entry hashes below it, so a write updates the tree in constant time.
 */

import { hashKey } from '@troupe/hash-ring';
import { assert } from '@troupe/protocol';
import { rangeOf } from '../ring/placement.ts';
import type { Layout } from '../ring/ring.ts';
import { type Entry, entryBytes, expiryOf, HASH_MODULUS, hashEntry, isTombstone } from './entry.ts';

interface Leaf {
  hash: number;
  readonly entries: Map<string, Entry>;
}

export interface MerkleStore {
  readonly leavesPerPartition: number;
  /** The leaves of all partitions, in hash order. An empty leaf is `null`. */
  readonly leaves: (Leaf | null)[];
  readonly roots: number[];
  /** The number of entries in each partition. */
  readonly sizes: number[];
  /** An estimate of the memory that the entries take. */
  bytes: number;
  readonly tombstones: Set<string>;
  /** For each leaf with values that expire, a lower bound on their expiry times. */
  readonly expiries: Map<number, number>;
}

/** Written and never read. Without it, the compiler would remove the loads of `prefetch`. */
const PREFETCHED = [0];
/** The objects and map slots of one key. */
const KEY_OVERHEAD_BYTES = 160;

export function createStore({ partitions, leaves }: Layout): MerkleStore {
  return {
    leavesPerPartition: leaves,
    leaves: new Array(partitions * leaves).fill(null),
    roots: new Array(partitions).fill(0),
    sizes: new Array(partitions).fill(0),
    bytes: 0,
    tombstones: new Set(),
    expiries: new Map(),
  };
}

export function getEntry({ leaves }: MerkleStore, key: string, keyHash = hashKey(key)): Entry | null {
  return leaves[rangeOf(keyHash, leaves.length)]?.entries.get(key) ?? null;
}

/**
 * Returns the hashes of keys that are about to be looked up, and loads their leaves into the CPU's cache. These loads do not
 * depend on each other, so they overlap. The lookups would wait for one cache miss after another.
 */
export function prefetch({ leaves }: MerkleStore, keys: readonly string[]): number[] {
  const hashes = keys.map((key) => hashKey(key));
  let sum = 0;
  for (const hash of hashes) sum += leaves[rangeOf(hash, leaves.length)]?.entries.size ?? 0;
  PREFETCHED[0] = sum;
  return hashes;
}

/** Stores an entry, or removes the key if the entry is `null`. */
export function setEntry(store: MerkleStore, key: string, entry: Entry | null, keyHash = hashKey(key)): void {
  replaceEntry(store, key, keyHash, getEntry(store, key, keyHash), entry);
}

/** Like `setEntry`, for a caller that has just looked up `old`, the key's current entry. */
export function replaceEntry(
  store: MerkleStore,
  key: string,
  keyHash: number,
  old: Entry | null,
  entry: Entry | null,
): void {
  const index = rangeOf(keyHash, store.leaves.length);
  const partition = Math.floor(index / store.leavesPerPartition);
  const leaf = (store.leaves[index] ??= { hash: 0, entries: new Map() });
  const change = (entry === null ? 0 : hashEntry(keyHash, entry)) - (old === null ? 0 : hashEntry(keyHash, old));
  leaf.hash = wrap(leaf.hash + change);
  store.roots[partition] = wrap((store.roots[partition] as number) + change);
  (store.sizes[partition] as number) += Number(entry !== null) - Number(old !== null);
  if (entry !== null) store.bytes += KEY_OVERHEAD_BYTES + entryBytes(key, entry);
  if (old !== null) store.bytes -= KEY_OVERHEAD_BYTES + entryBytes(key, old);
  if (entry !== null && isTombstone(entry)) store.tombstones.add(key);
  else if (old !== null && isTombstone(old)) store.tombstones.delete(key);
  const expiresAt = entry === null ? undefined : expiryOf(entry);
  if (expiresAt !== undefined) store.expiries.set(index, Math.min(expiresAt, store.expiries.get(index) ?? expiresAt));
  if (entry !== null) leaf.entries.set(key, entry);
  else leaf.entries.delete(key);
  if (leaf.entries.size > 0) return;
  // A hash that has drifted from its entries would keep anti-entropy from converging.
  assert(leaf.hash === 0, 'an empty leaf to have the hash 0', { index });
  assert(store.sizes[partition] !== 0 || store.roots[partition] === 0, 'an empty tree to have the hash 0', {
    partition,
  });
  store.leaves[index] = null;
}

/** Returns the leaves of one partition, in order. */
export function leavesOf({ leaves, leavesPerPartition }: MerkleStore, partition: number): (Leaf | null)[] {
  return leaves.slice(partition * leavesPerPartition, (partition + 1) * leavesPerPartition);
}

export function* entriesOf(store: MerkleStore, partition: number): Generator<[key: string, entry: Entry]> {
  for (const leaf of leavesOf(store, partition)) if (leaf !== null) yield* leaf.entries;
}

function wrap(sum: number): number {
  if (sum < 0) return sum + HASH_MODULUS;
  return sum >= HASH_MODULUS ? sum - HASH_MODULUS : sum;
}
