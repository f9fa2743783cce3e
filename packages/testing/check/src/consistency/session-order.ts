/**
 * Builds the graph of constraints that session guarantees impose on a history. Each access has three nodes: the access
 * itself, everything its process has read so far, and everything its process has written so far.
 *
 * A path between two writes means that every replica with the second must also have the first, ordered before it. A
 * path from a write to a read means that the replica that served the read must have had the write.
 */

import { componentsOf } from '../graph/components.ts';
import { type Digraph, DigraphBuilder } from '../graph/digraph.ts';
import type { Accesses } from './accesses.ts';

/** The four session guarantees of Terry et al. (1994). */
export const SESSION_GUARANTEES = [
  'read-your-writes',
  'monotonic-reads',
  'monotonic-writes',
  'writes-follow-reads',
] as const;

/** One of `SESSION_GUARANTEES`. */
export type SessionGuarantee = (typeof SESSION_GUARANTEES)[number];

/** Edge kind: an order required by a guarantee or by reads-from. */
export const DEMAND = 1;

/** Edge kind: a read (the label) must have seen both writes and returned the target, so the source is older. */
export const OLDER = 2;

export interface SessionOrder {
  readonly graph: Digraph;
  /** A read that returned the initial value, and a write to its key that it must have seen. */
  readonly ignored: { readonly read: number; readonly write: number } | undefined;
}

/** Builds the DEMAND edges for the given guarantees. */
export function demandsOf({ accesses }: Accesses, guarantees: ReadonlySet<SessionGuarantee>): DigraphBuilder {
  const count = accesses.length;
  const out = new DigraphBuilder(3 * count);
  const hadRead = (number: number) => count + number;
  const hadWritten = (number: number) => 2 * count + number;
  accesses.forEach(({ isWrite, from, previous }, number) => {
    if (previous >= 0) {
      out.add(hadRead(previous), hadRead(number), DEMAND);
      out.add(hadWritten(previous), hadWritten(number), DEMAND);
      const reads: SessionGuarantee = isWrite ? 'writes-follow-reads' : 'monotonic-reads';
      const writes: SessionGuarantee = isWrite ? 'monotonic-writes' : 'read-your-writes';
      if (guarantees.has(reads)) out.add(hadRead(previous), number, DEMAND);
      if (guarantees.has(writes)) out.add(hadWritten(previous), number, DEMAND);
    }
    if (isWrite) out.add(number, hadWritten(number), DEMAND);
    else if (from >= 0) {
      out.add(from, number, DEMAND);
      out.add(from, hadRead(number), DEMAND);
    }
  });
  return out;
}

/** The number of writes propagated in one pass over the graph, one bit each. */
const BATCH = 32;

/** Adds the OLDER edges that reads imply. `demands` must be acyclic. */
export function orderWrites(
  accesses: Accesses,
  demands: DigraphBuilder,
  guarantees: ReadonlySet<SessionGuarantee>,
): SessionOrder {
  const graph = demands.build();
  const nodes = componentsOf(graph, DEMAND).nodes.toReversed();
  const writes = sortedWrites(accesses);
  const inOrder = guarantees.has('monotonic-writes');
  const known = new Int32Array(graph.nodes);
  let ignored: SessionOrder['ignored'];
  for (let start = 0; start < writes.length && ignored === undefined; start += BATCH) {
    const batch = writes.slice(start, start + BATCH);
    spread(graph, nodes, batch, known);
    ignored = addKnown(accesses, batch, known, inOrder, demands);
  }
  return { graph: demands.build(), ignored };
}

/** Sorts writes by key, then by chain, then by position in the chain. */
function sortedWrites({ accesses }: Accesses): number[] {
  const writes = accesses.flatMap(({ isWrite }, number) => (isWrite ? [number] : []));
  return writes.sort((a, b) => {
    const [left, right] = [accesses[a]!, accesses[b]!];
    return left.key - right.key || left.chain - right.chain || left.place - right.place;
  });
}

/** Sets, for each node, one bit per write in the batch that reaches the node. */
function spread({ offsets, targets }: Digraph, nodes: Int32Array, batch: readonly number[], known: Int32Array): void {
  known.fill(0);
  batch.forEach((write, bit) => {
    known[write]! |= 1 << bit;
  });
  for (const node of nodes) {
    const mark = known[node]!;
    if (mark === 0) continue;
    for (let edge = offsets[node]!; edge < offsets[node + 1]!; edge++) known[targets[edge]!]! |= mark;
  }
}

function addKnown(
  { accesses }: Accesses,
  batch: readonly number[],
  known: Int32Array,
  inOrder: boolean,
  out: DigraphBuilder,
): SessionOrder['ignored'] {
  /** For each write, a mask of the batch's writes already known to be older. */
  const older = new Map<number, number>();
  for (let read = 0; read < accesses.length; read++) {
    const { isWrite, key, from } = accesses[read]!;
    const mark = known[read]!;
    if (isWrite || mark === 0 || from < -1) continue;
    for (let bit = 0; bit < batch.length; bit++) {
      const write = batch[bit]!;
      if ((mark & (1 << bit)) === 0 || accesses[write]!.key !== key || write === from) continue;
      if (from < 0) return { read, write };
      const isKnown = ((older.get(from) ?? 0) & (1 << bit)) !== 0;
      // With monotonic writes, the edge from a process's last write implies those from its earlier writes.
      if (isKnown || (inOrder && laterOfSame(accesses, batch, bit, mark))) continue;
      older.set(from, (older.get(from) ?? 0) | (1 << bit));
      out.add(write, from, OLDER, read);
    }
  }
  return undefined;
}

function laterOfSame(accesses: Accesses['accesses'], batch: readonly number[], bit: number, mark: number): boolean {
  const next = batch[bit + 1];
  if (next === undefined || (mark & (1 << (bit + 1))) === 0) return false;
  const [one, other] = [accesses[batch[bit]!]!, accesses[next]!];
  return one.key === other.key && one.chain === other.chain;
}
