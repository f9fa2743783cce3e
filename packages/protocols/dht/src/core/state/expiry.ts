/**
 * Expires values that have a time to live. An expired value becomes a tombstone of the same version, which replicates
 * and is purged like any other. Neither an older value nor a replica with a slow clock can then bring the key back.
 */
import { hashKey } from '@troupe/hash-ring';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { type Entry, expiryOf, type Register } from '../data/entry.ts';
import { getEntry } from '../data/merkle-store.ts';
import { mergeKey, removeKey } from './journal.ts';
import type { Step } from './state.ts';

/** One sweep ends with the leaf in which it has examined this many keys. */
const SWEPT_KEYS_MAX: Threshold = threshold('dht.expiry.sweptKeysMax', 16_384, [1, 2, 5]);

/** Returns the stored entry of a key, after expiring it if its time has come. */
export function currentEntry(step: Step, key: string, keyHash: number = hashKey(key)): Entry | null {
  const { state, now, rules } = step;
  const entry = getEntry(state.store, key, keyHash);
  if (entry === null || (expiryOf(entry) ?? Infinity) > now) return entry;
  const expired = rules.expired(entry as Register);
  if (expired === null) removeKey(state, key);
  else mergeKey(state, key, expired);
  return expired;
}

/**
 * Expires the values that are not read. A swept leaf moves to the end of the order, so every leaf gets its turn.
 *
 * @returns whether the sweep reached every leaf
 */
export function sweepExpired(step: Step): boolean {
  const { leaves, expiries } = step.state.store;
  let swept = 0;
  for (const [index, bound] of expiries) {
    if (bound > step.now) continue;
    let first = Infinity;
    for (const [key, entry] of leaves[index]?.entries ?? []) {
      const expiresAt = expiryOf(entry) ?? Infinity;
      if (expiresAt <= step.now) currentEntry(step, key);
      else first = Math.min(first, expiresAt);
      swept++;
    }
    expiries.delete(index);
    if (first !== Infinity) expiries.set(index, first);
    if (swept >= SWEPT_KEYS_MAX.value) return false;
  }
  return true;
}
