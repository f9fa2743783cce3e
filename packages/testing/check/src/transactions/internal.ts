/** Finds the anomalies that are visible within a single committed transaction. */

import type { Anomaly } from './anomaly.ts';
import { type AppendLog, transactionName } from './append-log.ts';
import { list } from './explain.ts';
import type { Element, Key, Transaction } from './transaction.ts';

/** What a transaction has done to one key so far. */
interface KeyState {
  /** The result of its latest read. */
  read: readonly Element[] | undefined;
  /** Its appends since that read, or since it began. */
  appended: Element[];
}

export function* findInternalAnomalies({ transactions }: AppendLog): Generator<Anomaly> {
  for (const [position, transaction] of transactions.entries()) {
    if (transaction.outcome !== 'ok' || transaction.operations.length < 2) continue;
    yield* inconsistentReads(transaction, position);
    yield* futureReads(transaction, position);
  }
}

/**
 * A read must return the transaction's previous read of the key followed by its appends since then. A first read must end
 * with those appends. This is the axiom INT of Cerone, Bernardi and Gotsman (2015).
 */
function* inconsistentReads({ operations }: Transaction, position: number): Generator<Anomaly> {
  const states = new Map<Key, KeyState>();
  for (const { f, key, value } of operations) {
    const state = states.getOrInsertComputed(key, () => ({ read: undefined, appended: [] }));
    if (f === 'append') state.appended.push(value);
    else if (value !== null) {
      const { read, appended } = state;
      const expected = read === undefined ? appended : [...read, ...appended];
      const start = read === undefined ? value.length - expected.length : 0;
      if (value.length !== start + expected.length || expected.some((element, at) => value[start + at] !== element)) {
        const steps = [
          ...(read === undefined ? [] : [`read ${key} as ${list(read)}`]),
          ...(appended.length === 0 ? [] : [`appended ${appended.join(', ')} to ${key}`]),
        ];
        const explanation = `${transactionName(position)} ${steps.join(', ')}, and then read it as ${list(value)}`;
        yield { name: 'internal', transactions: [position], explanation, key };
      }
      states.set(key, { read: value, appended: [] });
    }
  }
}

/** Finds reads of an element that the transaction appends only later. The graph has no self-loops to show these. */
function* futureReads({ operations }: Transaction, position: number): Generator<Anomaly> {
  const later = new Map<Key, Set<Element>>();
  for (const { f, key, value } of operations.toReversed()) {
    const appends = later.get(key);
    if (f === 'append') later.set(key, (appends ?? new Set<Element>()).add(value));
    else if (appends !== undefined && value !== null) {
      const element = value.find((each) => appends.has(each));
      if (element === undefined) continue;
      const explanation = `${transactionName(position)} read ${key} as ${list(value)} before it appended ${element}`;
      yield { name: 'future-read', transactions: [position], explanation, key };
    }
  }
}
