/**
 * Finds anomalies that need no dependency graph: aborted and intermediate reads, lost updates, and lists that no
 * sequence of appends can produce.
 */

import type { Anomaly } from './anomaly.ts';
import { type AppendLog, type AppendRecord, transactionName } from './append-log.ts';
import { list } from './explain.ts';
import { findInternalAnomalies } from './internal.ts';
import type { AnomalyName } from './isolation-level.ts';
import type { Element, Key } from './transaction.ts';
import type { ObservedRead, VersionOrder } from './version-order.ts';

/** The maximum number of transactions named in one explanation. */
const NAMES_SHOWN = 8;

export function* findObservedAnomalies(log: AppendLog, orders: readonly VersionOrder[]): Generator<Anomaly> {
  for (let key = 0; key < orders.length; key++) {
    const order = orders[key]!;
    yield* disagreements(log, order, key);
    yield* reorderedAppends(log, order, key);
    yield* abortedOrUnwrittenReads(log, order, key);
    yield* dirtyUpdates(log, order, key);
    yield* intermediateReads(log, order, key);
    yield* lostUpdates(log, order, key);
  }
  yield* findInternalAnomalies(log);
}

function* disagreements({ keys }: AppendLog, { reads, elements, longest }: VersionOrder, key: number) {
  const name = keys[key]!.key;
  for (const { transaction, value, prefix, repeats } of reads) {
    const reader = transactionName(transaction);
    if (repeats) {
      const twice = value.find((element, place) => value.indexOf(element) !== place)!;
      const explanation = `${reader} read ${name} as ${list(value)}, with ${twice} more than once`;
      yield anomaly('duplicate-elements', name, [transaction], explanation);
    } else if (!prefix) {
      const other = longest!.transaction;
      const explanation = `${reader} read ${name} as ${list(value)}, which is not a prefix of ${list(elements)}, read by ${transactionName(other)}`;
      yield anomaly('incompatible-order', name, [transaction, other], explanation);
    }
  }
}

/** Finds appends of one transaction that took effect out of order. An append that was never read counts as last. */
function* reorderedAppends({ keys, committed }: AppendLog, { places, longest, elements }: VersionOrder, key: number) {
  const { key: name, appends } = keys[key]!;
  let before: AppendRecord | undefined;
  let placeBefore = -1;
  // The map is in history order, so a transaction's appends to a key are consecutive.
  for (const append of appends.values()) {
    if (committed[append.transaction] === 0) continue;
    const place = places.get(append.element) ?? Number.POSITIVE_INFINITY;
    if (before?.transaction === append.transaction && place < placeBefore) {
      const explanation = `${transactionName(append.transaction)} appended ${before.element} to ${name} before ${append.element}, but ${transactionName(longest!.transaction)} read ${list(elements)}`;
      yield anomaly('incompatible-order', name, [append.transaction, longest!.transaction], explanation);
    }
    before = append;
    placeBefore = place;
  }
}

/**
 * Finds aborted reads (G1a) and elements that were never appended. Reports each element once, with its first reader.
 */
function* abortedOrUnwrittenReads(log: AppendLog, order: VersionOrder, key: number) {
  const { key: name, appends } = log.keys[key]!;
  const reported = new Set<Element>();
  const strange = (element: Element) => {
    const append = appends.get(element);
    return append === undefined || log.transactions[append.transaction]!.outcome === 'fail';
  };
  const firstStrange = order.elements.findIndex(strange);
  for (const { transaction, value, prefix } of order.reads) {
    // A prefix of the version order needs no scan unless it reaches the order's first bad element.
    if (prefix && (firstStrange === -1 || value.length <= firstStrange)) continue;
    for (const element of value) {
      if (reported.has(element) || !strange(element)) continue;
      reported.add(element);
      const append = appends.get(element);
      const seen = `${transactionName(transaction)} read ${name} as ${list(value)}`;
      if (append === undefined) {
        const explanation = `${seen}, but no transaction appended ${element}`;
        yield anomaly('unwritten-read', name, [transaction], explanation);
      } else {
        const explanation = `${seen}, but ${transactionName(append.transaction)}, which appended ${element}, aborted`;
        yield anomaly('G1a', name, [append.transaction, transaction], explanation);
      }
    }
  }
}

/** Finds committed appends that follow an aborted append. */
function* dirtyUpdates({ keys, transactions, committed }: AppendLog, { elements }: VersionOrder, key: number) {
  const { key: name, appends } = keys[key]!;
  let aborted: Element | undefined;
  for (const element of elements) {
    const writer = appends.get(element)?.transaction;
    if (writer === undefined) continue;
    if (transactions[writer]!.outcome === 'fail') aborted = element;
    else if (aborted !== undefined && committed[writer] === 1) {
      const dirty = appends.get(aborted)!.transaction;
      const explanation = `${transactionName(writer)} appended ${element} to ${name} after the ${aborted} of ${transactionName(dirty)}, which aborted`;
      yield anomaly('dirty-update', name, [dirty, writer], explanation);
      aborted = undefined;
    }
  }
}

function* intermediateReads({ keys, transactions }: AppendLog, { reads }: VersionOrder, key: number) {
  const { key: name, appends } = keys[key]!;
  const reported = new Set<Element>();
  for (const { transaction, value } of reads) {
    const last = value.at(-1);
    if (last === undefined || reported.has(last)) continue;
    const append = appends.get(last);
    if (append === undefined || append.last || append.transaction === transaction) continue;
    if (transactions[append.transaction]!.outcome === 'fail') continue;
    reported.add(last);
    const explanation = `${transactionName(transaction)} read ${name} as ${list(value)}, but ${transactionName(append.transaction)} appended ${last} as an intermediate write, followed by more appends`;
    yield anomaly('G1b', name, [append.transaction, transaction], explanation);
  }
}

/** Finds transactions that read the same version of a list and all appended to it. */
function* lostUpdates(log: AppendLog, { reads }: VersionOrder, key: number) {
  const { key: name } = log.keys[key]!;
  const updaters = new Map<Element | undefined, Map<number, ObservedRead>>();
  for (const read of reads) {
    if (read.missesOwnAppends) continue;
    const version = read.value.at(-1);
    const known = updaters.get(version);
    if (known === undefined) updaters.set(version, new Map([[read.transaction, read]]));
    else known.set(read.transaction, read);
  }
  for (const readers of updaters.values()) {
    if (readers.size < 2) continue;
    const writers = [...readers.values()].filter(({ transaction }) => appendsTo(log, transaction, name));
    if (writers.length < 2) continue;
    const names = writers.slice(0, NAMES_SHOWN).map(({ transaction }) => transactionName(transaction));
    if (writers.length > NAMES_SHOWN) names.push(`and ${writers.length - NAMES_SHOWN} more`);
    const explanation = `${names.join(', ')} each read ${name} as ${list(writers[0]!.value)} and appended to it, so at least one missed another's append`;
    yield anomaly(
      'lost-update',
      name,
      writers.map(({ transaction }) => transaction),
      explanation,
    );
  }
}

function appendsTo({ transactions }: AppendLog, transaction: number, key: Key): boolean {
  return transactions[transaction]!.operations.some((operation) => operation.f === 'append' && operation.key === key);
}

function anomaly(name: AnomalyName, key: Key, transactions: readonly number[], explanation: string): Anomaly {
  return { name, transactions, explanation, key };
}
