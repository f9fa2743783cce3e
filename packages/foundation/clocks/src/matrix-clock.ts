/** The matrix clock. */
import { assertOption, type NodeId } from '@troupe/protocol';
import { type Clock, isNodeId, MALFORMED, nextCount, type Order } from './clock.ts';
import { clockFull, FULL, isVector, mergeInto, NOTHING, outgrows, type Vector } from './vector-clock.ts';

/** The state of a `matrixClock` on one node. */
export interface MatrixState {
  readonly self: NodeId;
  /** The latest known vector of each node, learned directly or through other nodes. */
  readonly rows: Map<NodeId, Map<NodeId, number>>;
  /** The final event count of each node removed with `forgetNode`. */
  readonly floor: Map<NodeId, number>;
}

/** A timestamp from a `matrixClock`: the node and a copy of its matrix. */
export interface MatrixStamp {
  readonly node: NodeId;
  readonly rows: ReadonlyMap<NodeId, Vector>;
}

/** The maximum number of rows in a matrix, and of entries in each row. */
export const MATRIX_ROWS_MAX = 256;

/**
 * A matrix clock. Each node keeps its own vector clock and the latest known vector of every other node. `stableCut`
 * uses them to find the events that all nodes have seen, so that logs and vectors can be pruned.
 *
 * @paper Wuu, Bernstein: Efficient solutions to the replicated log and dictionary problems (PODC 1984); Raynal,
 * Singhal: Logical time: capturing causality in distributed systems (1996)
 */
export const matrixClock: Clock<MatrixState, MatrixStamp> = {
  name: 'matrix-clock',
  init: (self) => ({ self, rows: new Map([[self, new Map([[self, 0]])]]), floor: new Map() }),
  tick(state) {
    advance(state);
    return stampOf(state);
  },
  refusal(state, stamp) {
    const { node, rows } = (stamp ?? {}) as Partial<MatrixStamp>;
    if (!isNodeId(node) || !(rows instanceof Map) || rows.size > MATRIX_ROWS_MAX) return MALFORMED;
    for (const [of, row] of rows) if (!isNodeId(of) || !isVector(row) || row.size > MATRIX_ROWS_MAX) return MALFORMED;
    return exceedsLimit(state, { node, rows }) ? FULL : undefined;
  },
  /** @throws TROUPE_CLOCK_FULL */
  receive(state, stamp) {
    if (exceedsLimit(state, stamp)) throw clockFull(MATRIX_ROWS_MAX);
    const { floor } = state;
    for (const [of, row] of stamp.rows) if (!isForgotten(state, of, row)) mergeInto(rowOf(state, of), row, floor);
    mergeInto(rowOf(state, state.self), vectorOf(stamp), floor);
    advance(state);
    return stampOf(state);
  },
  compare: (a, b) => compareMatrices(a, b),
};

/**
 * Compares two matrix timestamps by the happened-before relation.
 *
 * @param floor The `floor` of a clock that has forgotten nodes. Without it, a forgotten node's events appear unrelated
 * to later events. With it, compare them only with events that came after that node's last event.
 */
export function compareMatrices(a: MatrixStamp, b: MatrixStamp, floor: Vector = NOTHING): Order {
  const isInPast = isInPastOf(b, a, floor);
  if (isInPastOf(a, b, floor)) return isInPast ? 'equal' : 'after';
  return isInPast ? 'before' : 'concurrent';
}

/** Returns, for each node, the number of its events that all of `nodes` are known to have seen. */
export function stableCut({ rows }: MatrixState, nodes: readonly NodeId[]): Vector {
  const cut = new Map<NodeId, number>();
  for (const of of rows.keys()) {
    const known = nodes.map((node) => rows.get(node)?.get(of) ?? 0);
    const least = known.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
    if (Number.isFinite(least) && least > 0) cut.set(of, least);
  }
  return cut;
}

/**
 * Removes a node that has left. Call it only after all nodes have seen that node's last event. Late timestamps that
 * mention its old events do not add it back.
 *
 * @throws TROUPE_CORE_OPTIONS if `node` is the local node, whose count would restart from 0.
 */
export function forgetNode({ self, rows, floor }: MatrixState, node: NodeId): void {
  assertOption(node !== self, 'a node other than the local node', node);
  const last = rows.get(self)?.get(node);
  if (last !== undefined) floor.set(node, last);
  rows.delete(node);
  for (const row of rows.values()) row.delete(node);
}

const vectorOf = ({ node, rows }: MatrixStamp): Vector => rows.get(node) ?? NOTHING;

/** Returns whether the event stamped `b` is, or is in the causal past of, the event stamped `a`. */
function isInPastOf(a: MatrixStamp, b: MatrixStamp, floor: Vector): boolean {
  return (vectorOf(a).get(b.node) ?? floor.get(b.node) ?? 0) >= (vectorOf(b).get(b.node) ?? 0);
}

/** Returns whether a row belongs to a forgotten node and has no newer event from that node. */
function isForgotten({ floor }: MatrixState, of: NodeId, row: Vector): boolean {
  const last = floor.get(of);
  return last !== undefined && (row.get(of) ?? 0) <= last;
}

function exceedsLimit(state: MatrixState, stamp: MatrixStamp): boolean {
  const { rows, floor, self } = state;
  let room = MATRIX_ROWS_MAX - rows.size;
  for (const [of, row] of stamp.rows) {
    if (isForgotten(state, of, row)) continue;
    if (!rows.has(of) && --room < 0) return true;
    if (outgrows(rows.get(of) ?? NOTHING, row, floor, MATRIX_ROWS_MAX)) return true;
  }
  return outgrows(rows.get(self) ?? NOTHING, vectorOf(stamp), floor, MATRIX_ROWS_MAX);
}

function rowOf({ rows }: MatrixState, node: NodeId): Map<NodeId, number> {
  let row = rows.get(node);
  if (row === undefined) {
    row = new Map();
    rows.set(node, row);
  }
  return row;
}

function advance(state: MatrixState): void {
  const own = rowOf(state, state.self);
  own.set(state.self, nextCount(own.get(state.self) ?? 0));
}

function stampOf({ self, rows }: MatrixState): MatrixStamp {
  return { node: self, rows: new Map([...rows].map(([node, row]) => [node, new Map(row)])) };
}
