/**
 * Identifies the history that leads to a revision. A store that is created again or restored reuses revisions, so a watch
 * must compare more than their numbers. Fingerprints are computed only for watches, and are not part of a snapshot.
 */
import { plainToBytes } from '../plain/plain-bytes.ts';
import type { Change } from './change-history.ts';
import type { KeyValueState } from './key-value-state.ts';

const CHANGES_MAX = 16;
/** Of a longer change, only the length and this many bytes at each end are hashed. */
const EDGE_BYTES = 2_048;
const FNV_PRIME = 0x01000193;

const cache = new WeakMap<Change, number>();

/** Returns the fingerprints of the last changes up to `revision` that the store still has, newest first. */
export function fingerprintsAt({ changes }: KeyValueState, revision: number): number[] {
  const fingerprints: number[] = [];
  let previous = 0;
  for (const change of changes.after(revision - CHANGES_MAX)) {
    if (change.revision > revision) break;
    // A restored member lacks the changes before a gap, and PBFT needs equal answers.
    if (change.revision !== previous + 1) fingerprints.length = 0;
    previous = change.revision;
    fingerprints.unshift(fingerprintOf(change));
  }
  return fingerprints;
}

/** Whether the store has other changes up to `revision` than those with these fingerprints. */
export function hasOtherHistory(state: KeyValueState, revision: number, fingerprints: readonly unknown[]): boolean {
  return fingerprintsAt(state, revision).some((own, at) => at < fingerprints.length && own !== fingerprints[at]);
}

function fingerprintOf(change: Change): number {
  let hash = cache.get(change);
  if (hash !== undefined) return hash;
  const bytes = plainToBytes('value' in change ? [change.key, change.value] : [change.key]);
  hash = bytes.length;
  for (let at = 0; at < bytes.length; at++) {
    if (at === EDGE_BYTES) at = Math.max(at, bytes.length - EDGE_BYTES);
    hash = Math.imul(hash ^ (bytes[at] as number), FNV_PRIME);
  }
  cache.set(change, hash);
  return hash;
}
