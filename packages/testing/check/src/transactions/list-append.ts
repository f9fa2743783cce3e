/**
 * Finds isolation anomalies in transactions that read and append to lists.
 *
 * One inference goes beyond the paper: lists never shrink, so an append that no read observed must come after the last
 * version that was read.
 *
 * @paper Kingsbury, Alvaro: Elle: Inferring isolation anomalies from experimental observations (VLDB 2020)
 */

import { unknownOption } from '../option.ts';
import type { Verdict } from '../report.ts';
import type { Anomaly } from './anomaly.ts';
import { type AppendLog, readAppendLog, transactionName } from './append-log.ts';
import { type Cycle, findCycles } from './cycles.ts';
import { type Dependencies, inferDependencies, PROCESS, REALTIME } from './dependencies.ts';
import { explainEdge } from './explain.ts';
import {
  type AnomalyName,
  type CycleName,
  ISOLATION_LEVELS,
  type IsolationLevel,
  levelsRuledOut,
} from './isolation-level.ts';
import { findObservedAnomalies } from './observations.ts';
import { addProcessOrder, addRealTimeOrder } from './time-order.ts';
import type { Transaction } from './transaction.ts';
import { inferVersionOrders, type VersionOrder } from './version-order.ts';

/** The maximum number of anomalies of each kind in a result. `counts` includes the rest. */
const ANOMALIES_PER_NAME_MAX = 32;

/** The maximum number of steps in the explanation of a cycle. `cycle` has all of them. */
const STEPS_SHOWN = 12;

/** Options for `checkListAppend`. */
export interface ListAppendOptions {
  /**
   * The isolation level that the store claims. `strong-session-serializable` also checks the order within each process.
   * `strict-serializable` checks that and real-time order, which requires `invokedAt` and `returnedAt`.
   *
   * @default 'serializable'
   */
  readonly level?: IsolationLevel;
}

/** The default options of `checkListAppend`. */
export const LIST_APPEND_DEFAULTS = { level: 'serializable' } as const satisfies Required<ListAppendOptions>;

/** The result of `checkListAppend`. */
export interface ListAppendResult {
  /**
   * `illegal` if an anomaly rules out `level`. `unknown` if none does, but there were too many unread appends to
   * analyze.
   */
  readonly verdict: Verdict;
  /** The level that was checked. */
  readonly level: IsolationLevel;
  /** Up to 32 anomalies of each kind, including kinds that `level` allows. */
  readonly anomalies: readonly Anomaly[];
  /** The number of anomalies found, by kind. */
  readonly counts: Readonly<Partial<Record<AnomalyName, number>>>;
  /** The levels that the anomalies rule out, weakest first. */
  readonly ruledOut: readonly IsolationLevel[];
}

/**
 * Checks list-append transactions against an isolation level, with the method of Jepsen's Elle.
 *
 * Every reported anomaly is real, provided that the history is accurate. An anomaly that affects no read cannot be
 * detected, so the verdict `ok` does not prove that the store provides the level.
 *
 * @throws TROUPE_TRANSACTION_MALFORMED if a transaction does not have the expected form.
 * @throws TROUPE_APPENDS_NOT_DISTINCT if an element is appended to the same key twice.
 * @throws TROUPE_CHECK_OPTIONS if `level` is unknown.
 * @example
 * const { verdict, anomalies } = checkListAppend(
 *   [
 *     { process: 1, outcome: 'fail', operations: [{ f: 'append', key: 'x', value: 1 }] },
 *     { process: 2, outcome: 'ok', operations: [{ f: 'read', key: 'x', value: [1] }] },
 *   ],
 *   { level: 'read-committed' },
 * );
 * console.log(verdict, anomalies[0]?.name); // illegal G1a
 */
export function checkListAppend(
  transactions: readonly Transaction[],
  options: ListAppendOptions = {},
): ListAppendResult {
  const level = options.level ?? LIST_APPEND_DEFAULTS.level;
  if (!ISOLATION_LEVELS.includes(level)) throw unknownOption('level', ISOLATION_LEVELS, level);
  const realTime = level === 'strict-serializable';
  const sessions = realTime || level === 'strong-session-serializable';
  const log = readAppendLog(transactions);
  const orders = inferVersionOrders(log);
  const { graph, complete } = inferDependencies(log, orders, (out) => {
    if (sessions) addProcessOrder(log, out);
    if (realTime) addRealTimeOrder(log, out);
  });

  const anomalies: Anomaly[] = [];
  const counts: Partial<Record<AnomalyName, number>> = {};
  const tally = (anomaly: Anomaly): void => {
    const count = (counts[anomaly.name] ?? 0) + 1;
    counts[anomaly.name] = count;
    if (count <= ANOMALIES_PER_NAME_MAX) anomalies.push(anomaly);
  };
  for (const anomaly of findObservedAnomalies(log, orders)) tally(anomaly);
  for (const order of [0, ...(sessions ? [PROCESS] : []), ...(realTime ? [PROCESS | REALTIME] : [])]) {
    for (const cycle of findCycles(graph, order)) {
      const name = nameOf(cycle, graph, order);
      if (name !== undefined) tally(cycleAnomaly(log, orders, graph, cycle, name));
    }
  }
  const ruledOut = levelsRuledOut(anomalies.map(({ name }) => name));
  const verdict = ruledOut.includes(level) ? 'illegal' : complete ? 'ok' : 'unknown';
  return { verdict, level, anomalies, counts, ruledOut };
}

/** Returns undefined if the cycle has no edge of the strongest order, because an earlier pass has already found it. */
function nameOf(cycle: Cycle, { kinds }: Dependencies['graph'], order: number): CycleName | undefined {
  if (order === 0) return cycle.class;
  const needed = order & REALTIME ? REALTIME : PROCESS;
  if (!cycle.edges.some((edge) => kinds[edge] === needed)) return undefined;
  return `${cycle.class}-${needed === REALTIME ? 'realtime' : 'process'}`;
}

function cycleAnomaly(
  log: AppendLog,
  orders: readonly VersionOrder[],
  graph: Dependencies['graph'],
  { edges }: Cycle,
  name: CycleName,
): Anomaly {
  const cycle = edges.map((edge) => explainEdge(log, orders, graph, edge));
  const transactions = cycle.map(({ from }) => from);
  const reported = cycle.slice(0, STEPS_SHOWN);
  const left = cycle.length - reported.length;
  const names = [
    ...reported.map(({ from }) => transactionName(from)),
    ...(left > 0 ? ['…'] : []),
    transactionName(transactions[0]!),
  ];
  const because = [...reported.map((step) => step.because), ...(left > 0 ? [`and ${left} more`] : [])];
  return { name, transactions, explanation: `${names.join(' → ')}: ${because.join('; ')}`, cycle };
}

/** Returns the isolation levels that a result does not rule out, weakest first. */
export function levelsLeft({ ruledOut }: ListAppendResult): IsolationLevel[] {
  return ISOLATION_LEVELS.filter((level) => !ruledOut.includes(level));
}
