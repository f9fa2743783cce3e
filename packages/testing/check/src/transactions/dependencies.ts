/**
 * Builds the direct serialization graph of a history (Adya 1999, §4.4), with process and real-time edges on request.
 * See `DependencyKind` for the kinds of edges.
 */

import { type Digraph, DigraphBuilder } from '../graph/digraph.ts';
import type { AppendLog } from './append-log.ts';
import type { VersionOrder } from './version-order.ts';

export const WW = 1;
export const WR = 2;
export const RW = 4;
export const PROCESS = 8;
export const REALTIME = 16;

/**
 * Every reader of a key's last observed version precedes every append that was never read. That is a quadratic number
 * of edges, so it is capped. In practice only a store that loses writes reaches the cap.
 */
const UNOBSERVED_EDGES_PER_KEY_MAX = 100_000;

export interface Dependencies {
  /** Nodes are transactions. An edge's label is a key number, and its place is the position of the version involved. */
  readonly graph: Digraph;
  /** False if edges were omitted because of the cap. */
  readonly complete: boolean;
}

export function inferDependencies(
  log: AppendLog,
  orders: readonly VersionOrder[],
  addOrder: (out: DigraphBuilder) => void,
): Dependencies {
  const out = new DigraphBuilder(log.transactions.length);
  let complete = true;
  orders.forEach((order, key) => {
    const writers = committedWriters(log, order, key);
    addWrites(writers, key, out);
    addReads(log, order, writers, key, out);
    if (order.total && !addUnobserved(log, order, writers, key, out)) complete = false;
  });
  addOrder(out);
  return { graph: out.build(), complete };
}

/** Returns the writer of each position in the version order, or -1 if it is not known to have committed. */
function committedWriters({ keys, committed }: AppendLog, { elements }: VersionOrder, key: number): Int32Array {
  const writers = new Int32Array(elements.length);
  elements.forEach((element, place) => {
    const append = keys[key]!.appends.get(element);
    writers[place] = append !== undefined && committed[append.transaction] === 1 ? append.transaction : -1;
  });
  return writers;
}

function addWrites(writers: Int32Array, key: number, out: DigraphBuilder): void {
  let before = -1;
  for (let place = 0; place < writers.length; place++) {
    const writer = writers[place]!;
    if (writer === -1) continue;
    if (before !== -1) out.add(before, writer, WW, key, place);
    before = writer;
  }
}

function addReads(log: AppendLog, order: VersionOrder, writers: Int32Array, key: number, out: DigraphBuilder): void {
  const nextCommitted = new Int32Array(writers.length + 1).fill(-1);
  for (let place = writers.length - 1; place >= 0; place--) {
    nextCommitted[place] = writers[place] === -1 ? nextCommitted[place + 1]! : place;
  }
  for (const { transaction, value, prefix } of order.reads) {
    const last = value.at(-1);
    if (last !== undefined) {
      const append = log.keys[key]!.appends.get(last);
      // An intermediate append is not a version. Reading it is reported as G1b instead.
      if (append?.last && log.committed[append.transaction] === 1) {
        out.add(append.transaction, transaction, WR, key, order.places.get(last) ?? -1);
      }
    }
    if (!prefix) continue;
    const next = nextCommitted[value.length]!;
    if (next !== -1) out.add(transaction, writers[next]!, RW, key, next);
  }
}

/** Adds edges to appends that were never read, whose positions continue after the order. Returns false at the cap. */
function addUnobserved(
  { keys }: AppendLog,
  { elements, reads, unobserved }: VersionOrder,
  writers: Int32Array,
  key: number,
  out: DigraphBuilder,
): boolean {
  if (unobserved.length === 0) return true;
  const appenders = unobserved.map((element) => keys[key]!.appends.get(element)!.transaction);
  const lastPlace = writers.findLastIndex((writer) => writer !== -1);
  if (lastPlace !== -1) {
    appenders.forEach((appender, at) => {
      out.add(writers[lastPlace]!, appender, WW, key, elements.length + at);
    });
  }
  // Shorter reads already have an edge to the next committed version, so they precede these appends transitively.
  const readers = reads.filter(({ value }) => value.length > lastPlace);
  let room = UNOBSERVED_EDGES_PER_KEY_MAX;
  for (const { transaction } of readers) {
    for (let at = 0; at < appenders.length; at++) {
      if (room-- === 0) return false;
      out.add(transaction, appenders[at]!, RW, key, elements.length + at);
    }
  }
  return true;
}
