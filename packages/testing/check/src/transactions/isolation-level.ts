/**
 * Isolation levels and the anomalies that rule them out.
 *
 * These follow Adya's generalized levels (PL-1, PL-2, PL-SI, PL-2.99, PL-3). Lists have no predicate reads, so every
 * anti-dependency is an item anti-dependency, and G2 also rules out repeatable read.
 */

/** The isolation levels that `checkListAppend` supports, weakest first. */
export const ISOLATION_LEVELS = [
  'read-uncommitted',
  'read-committed',
  'snapshot-isolation',
  'repeatable-read',
  'serializable',
  'strong-session-serializable',
  'strict-serializable',
] as const;

/** One of `ISOLATION_LEVELS`. */
export type IsolationLevel = (typeof ISOLATION_LEVELS)[number];

/**
 * The classes of dependency cycles, most severe first.
 *
 * - `G0`: write cycle.
 * - `G1c`: circular information flow.
 * - `G-single`: a cycle with one anti-dependency, such as read skew.
 * - `G-nonadjacent`: a cycle with several anti-dependencies, no two adjacent, such as a long fork.
 * - `G2`: any other cycle with anti-dependencies, such as write skew.
 */
export const CYCLE_CLASSES = ['G0', 'G1c', 'G-single', 'G-nonadjacent', 'G2'] as const;

/** One of `CYCLE_CLASSES`. */
export type CycleClass = (typeof CYCLE_CLASSES)[number];

/** The name of a cycle. A suffix means that the cycle includes an edge of process order or real-time order. */
export type CycleName = CycleClass | `${CycleClass}-process` | `${CycleClass}-realtime`;

/** The name of an anomaly that is visible in individual reads or keys, without a dependency cycle. */
export type LocalAnomalyName =
  | 'G1a'
  | 'G1b'
  | 'dirty-update'
  | 'lost-update'
  | 'internal'
  | 'future-read'
  | 'unwritten-read'
  | 'duplicate-elements'
  | 'incompatible-order';

/** The name of any anomaly that `checkListAppend` reports. */
export type AnomalyName = CycleName | LocalAnomalyName;

/** The weakest levels that each anomaly rules out. All stronger levels are ruled out too. */
const RULED_OUT: Readonly<Record<CycleClass | LocalAnomalyName, readonly IsolationLevel[]>> = {
  G0: ['read-uncommitted'],
  G1a: ['read-committed'],
  G1b: ['read-committed'],
  G1c: ['read-committed'],
  'dirty-update': ['read-committed'],
  'future-read': ['read-committed'],
  internal: ['snapshot-isolation', 'repeatable-read'],
  'G-single': ['snapshot-isolation', 'repeatable-read'],
  'G-nonadjacent': ['snapshot-isolation', 'repeatable-read'],
  'lost-update': ['snapshot-isolation', 'repeatable-read'],
  G2: ['repeatable-read'],
  'unwritten-read': ['read-uncommitted'],
  'duplicate-elements': ['read-uncommitted'],
  'incompatible-order': ['read-uncommitted'],
};

/** The levels directly above each level. */
const STRONGER: Readonly<Record<IsolationLevel, readonly IsolationLevel[]>> = {
  'read-uncommitted': ['read-committed'],
  'read-committed': ['snapshot-isolation', 'repeatable-read'],
  'snapshot-isolation': ['serializable'],
  'repeatable-read': ['serializable'],
  serializable: ['strong-session-serializable'],
  'strong-session-serializable': ['strict-serializable'],
  'strict-serializable': [],
};

/** Returns every level that the anomalies rule out, weakest first. */
export function levelsRuledOut(anomalies: Iterable<AnomalyName>): IsolationLevel[] {
  const out = new Set<IsolationLevel>();
  const pending = [...anomalies].flatMap(weakestRuledOut);
  for (let level = pending.pop(); level !== undefined; level = pending.pop()) {
    if (out.has(level)) continue;
    out.add(level);
    pending.push(...STRONGER[level]);
  }
  return ISOLATION_LEVELS.filter((level) => out.has(level));
}

function weakestRuledOut(anomaly: AnomalyName): readonly IsolationLevel[] {
  if (anomaly.endsWith('-process')) return ['strong-session-serializable'];
  if (anomaly.endsWith('-realtime')) return ['strict-serializable'];
  return RULED_OUT[anomaly as CycleClass | LocalAnomalyName];
}
