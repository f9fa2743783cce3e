import { invalidArgument } from './arguments.ts';
import { POSITION_MAX } from './hash.ts';
import { HashRing, type TokenRange } from './hash-ring.ts';

/** A range of positions, from `start` to `end` inclusive, whose set of replicas differs between two rings. */
export interface Move {
  readonly start: number;
  readonly end: number;
  /** The preference list in the old ring. Each of these members can supply the range. */
  readonly before: readonly string[];
  /** The preference list in the new ring. */
  readonly after: readonly string[];
  /** The members that must receive the range. */
  readonly added: readonly string[];
  /** The members that no longer store the range. */
  readonly removed: readonly string[];
  /** The fraction of all positions that the range covers. */
  readonly share: number;
}

/**
 * Lists the ranges that change members between two rings, in ascending order. Each move lies within one range of each
 * ring. A range whose replicas only change order is not listed.
 *
 * @param replicas the length of the preference lists to compare
 * @throws TROUPE_RING_ARGUMENT if the rings use different hash functions
 * @example
 * for (const { start, end, before, added } of moves(ring, ring.with('d'), 3)) copy(start, end, before[0], added);
 */
export function moves(before: HashRing, after: HashRing, replicas = 1): Move[] {
  for (const ring of [before, after]) if (!(ring instanceof HashRing)) throw invalidArgument('a HashRing', ring);
  if (before.options.hash !== after.options.hash)
    throw invalidArgument(`both rings to use the hash '${before.options.hash}'`, after.options.hash);
  const oldRanges = before.ranges(replicas);
  const newRanges = after.ranges(replicas);
  const found: Move[] = [];
  for (let start = 0; start <= POSITION_MAX;) {
    const from = oldRanges[before.rangeIndex(start)] as TokenRange;
    const to = newRanges[after.rangeIndex(start)] as TokenRange;
    const end = Math.min(from.end, to.end);
    const added = to.members.filter((id) => !from.members.includes(id));
    const removed = from.members.filter((id) => !to.members.includes(id));
    const share = (end - start + 1) / (POSITION_MAX + 1);
    if (added.length + removed.length > 0)
      found.push({ start, end, before: from.members, after: to.members, added, removed, share });
    start = end + 1;
  }
  return found;
}
