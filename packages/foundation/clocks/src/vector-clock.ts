/** The vector clock, and operations on vectors. */
import { assertOption, type NodeId, TroupeError } from '@troupe/protocol';
import { type Clock, isCounter, isNodeId, MALFORMED, mergeCounts, nextCount, type Order } from './clock.ts';

/** The number of known events of each node. A missing entry has the floor's value, or 0 if there is no floor. */
export type Vector = ReadonlyMap<NodeId, number>;

/** The state of a `vectorClock` on one node. */
export interface VectorState {
  readonly self: NodeId;
  readonly counts: Map<NodeId, number>;
  /** A vector that all nodes have reached. See `raiseFloor`. */
  floor: Vector;
}

/** The maximum number of nodes in a vector. */
export const VECTOR_ENTRIES_MAX = 4_096;

export const NOTHING: Vector = new Map();

/**
 * A vector clock. Event e happened before event f if and only if V(e) < V(f).
 *
 * A vector gains an entry for every node that has ever taken part. To keep it small, call `raiseFloor` with a vector
 * that all nodes have reached, such as a matrix clock's `stableCut`. Entries at the floor are omitted, so a node that
 * has left costs nothing. A clock with `VECTOR_ENTRIES_MAX` entries rejects timestamps from new nodes until its floor
 * is raised.
 *
 * A node that restarts without its count must use a new id.
 *
 * @paper Fidge: Timestamps in message-passing systems that preserve the partial ordering (1988); Mattern: Virtual time
 * and global states of distributed systems (1989)
 */
export const vectorClock: Clock<VectorState, Vector> = {
  name: 'vector-clock',
  init: (self) => ({ self, counts: new Map([[self, 0]]), floor: new Map() }),
  tick(state) {
    advance(state);
    return new Map(state.counts);
  },
  refusal({ counts, floor }, stamp) {
    if (!isVector(stamp)) return MALFORMED;
    return outgrows(counts, stamp, floor, VECTOR_ENTRIES_MAX) ? FULL : undefined;
  },
  /** @throws TROUPE_CLOCK_FULL */
  receive(state, stamp) {
    if (outgrows(state.counts, stamp, state.floor, VECTOR_ENTRIES_MAX)) throw clockFull(VECTOR_ENTRIES_MAX);
    mergeInto(state.counts, stamp, state.floor);
    advance(state);
    return new Map(state.counts);
  },
  compare: (a, b) => compareVectors(a, b),
};

export const FULL = 'a stamp that names more nodes than this clock has room for';

/** Returns whether merging `other` into `counts` would result in more than `most` entries. */
export function outgrows(counts: Vector, other: Vector, floor: Vector, most: number): boolean {
  let room = most - counts.size;
  if (other.size <= room) return false;
  for (const [node, count] of other) if (!counts.has(node) && count > (floor.get(node) ?? 0) && --room < 0) return true;
  return false;
}

export function clockFull(most: number): TroupeError {
  return new TroupeError(
    'TROUPE_CLOCK_FULL',
    `Cannot merge the timestamp: the clock would track more than ${most} nodes. Remove departed nodes whose last event all nodes have seen, with raiseFloor (vector clock) or forgetNode (matrix clock).`,
    { data: { most } },
  );
}

/** Returns whether `value` is a valid vector with at most `VECTOR_ENTRIES_MAX` entries. */
export function isVector(value: unknown): value is Vector {
  if (!(value instanceof Map) || value.size > VECTOR_ENTRIES_MAX) return false;
  for (const [node, count] of value) if (!isNodeId(node) || !isCounter(count)) return false;
  return true;
}

/**
 * Compares two vectors by the happened-before relation.
 *
 * @param floor The values of missing entries, if the vectors were compacted.
 */
export function compareVectors(a: Vector, b: Vector, floor: Vector = NOTHING): Order {
  const below = isSomewhereBelow(a, b, floor);
  const above = isSomewhereBelow(b, a, floor);
  if (below && above) return 'concurrent';
  return below ? 'before' : above ? 'after' : 'equal';
}

/** Returns the entry-wise maximum of two vectors. */
export function mergeVectors(a: Vector, b: Vector): Vector {
  const merged = new Map(a);
  mergeInto(merged, b);
  return merged;
}

/** @param floor The values of entries missing from `counts`. A late entry at or below the floor is not added back. */
export function mergeInto(counts: Map<NodeId, number>, other: Vector, floor: Vector = NOTHING): void {
  for (const [node, count] of other) {
    const known = counts.get(node) ?? floor.get(node) ?? 0;
    if (mergeCounts(known, count) > known) counts.set(node, count);
  }
}

/**
 * Returns a copy of `stamp` without the entries that equal the floor.
 *
 * @throws TROUPE_CORE_OPTIONS if an entry is below the floor, because omitting it would change its meaning.
 */
export function compactVector(stamp: Vector, floor: Vector): Vector {
  assertOption(!isSomewhereBelow(stamp, floor, NOTHING), 'a stamp at or above the floor', {
    stamp: [...stamp],
    floor: [...floor],
  });
  return new Map([...stamp].filter(([node, count]) => count > (floor.get(node) ?? 0)));
}

/**
 * Raises the clock's floor, so that later timestamps omit other nodes' entries that are at the floor. The floor never
 * decreases. Nodes must have the same floor before they use it to compare timestamps.
 *
 * @throws TROUPE_CORE_OPTIONS if this node has not reached `floor`.
 */
export function raiseFloor(state: VectorState, floor: Vector): void {
  const { counts } = state;
  for (const [node, count] of floor) {
    const known = counts.get(node) ?? state.floor.get(node) ?? 0;
    assertOption(known >= count, `a floor that this node has reached (at most ${known} for ${node})`, count);
  }
  state.floor = mergeVectors(state.floor, floor);
  for (const [node, count] of counts)
    if (node !== state.self && count <= (state.floor.get(node) ?? 0)) counts.delete(node);
}

function advance({ self, counts }: VectorState): void {
  counts.set(self, nextCount(counts.get(self) ?? 0));
}

/** Returns whether any entry of `a` is less than the same entry of `b`. */
function isSomewhereBelow(a: Vector, b: Vector, floor: Vector): boolean {
  for (const [node, count] of b) if ((a.get(node) ?? floor.get(node) ?? 0) < count) return true;
  if (floor.size === 0) return false;
  for (const [node, count] of a) if (count < (b.get(node) ?? floor.get(node) ?? 0)) return true;
  return false;
}
