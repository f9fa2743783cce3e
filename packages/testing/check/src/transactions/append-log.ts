/** Validates a history of transactions, numbers its keys, and indexes its appends by element. */

import { TroupeError } from '@troupe/protocol';
import { jsonOrText } from '../show/json.ts';
import type { Element, Key, MicroOperation, Transaction } from './transaction.ts';

/** One append. `last` is false if the same transaction appended to the key again. */
export interface AppendRecord {
  readonly transaction: number;
  readonly element: Element;
  last: boolean;
}

export interface ListKey {
  readonly key: Key;
  readonly appends: Map<Element, AppendRecord>;
}

export interface AppendLog {
  readonly transactions: readonly Transaction[];
  readonly keys: readonly ListKey[];
  readonly keyNumbers: ReadonlyMap<Key, number>;
  /**
   * For each transaction, 1 if it is known to have committed. `inferVersionOrders` adds indeterminate transactions
   * whose appends were read.
   */
  readonly committed: Uint8Array;
}

/** @throws TROUPE_TRANSACTION_MALFORMED, TROUPE_APPENDS_NOT_DISTINCT */
export function readAppendLog(transactions: readonly Transaction[]): AppendLog {
  const keys: ListKey[] = [];
  const keyNumbers = new Map<Key, number>();
  const committed = new Uint8Array(transactions.length);
  for (let position = 0; position < transactions.length; position++) {
    const transaction = transactions[position]!;
    assertTransaction(transaction, position);
    if (transaction.outcome === 'ok') committed[position] = 1;
    const latest = new Map<number, AppendRecord>();
    for (const operation of transaction.operations) {
      let number = keyNumbers.get(operation.key);
      if (number === undefined) {
        number = keys.length;
        keyNumbers.set(operation.key, number);
        keys.push({ key: operation.key, appends: new Map() });
      }
      if (operation.f !== 'append') continue;
      const before = latest.get(number);
      if (before !== undefined) before.last = false;
      latest.set(number, addAppend(keys[number]!, operation.value, position));
    }
  }
  return { transactions, keys, keyNumbers, committed };
}

function addAppend({ key, appends }: ListKey, element: Element, transaction: number): AppendRecord {
  const earlier = appends.get(element);
  if (earlier !== undefined) {
    throw new TroupeError(
      'TROUPE_APPENDS_NOT_DISTINCT',
      `Element ${JSON.stringify(element)} was appended twice to ${JSON.stringify(key)} by ` +
        `${transactionName(earlier.transaction)} and ${transactionName(transaction)}. Make the workload append distinct elements, for example from a counter.`,
      { data: { key, element, positions: [earlier.transaction, transaction] } },
    );
  }
  const record = { transaction, element, last: true };
  appends.set(element, record);
  return record;
}

/** Returns the name of a transaction in explanations. `T1` is the first transaction. */
export function transactionName(position: number): string {
  return `T${position + 1}`;
}

const OUTCOMES: ReadonlySet<unknown> = new Set(['ok', 'fail', 'info']);

function assertTransaction(transaction: Transaction, position: number): void {
  const complain = (expected: string, got: unknown) => {
    throw new TroupeError(
      'TROUPE_TRANSACTION_MALFORMED',
      `Expected ${expected} in ${transactionName(position)}, got ${shown(got)}`,
      { data: { position } },
    );
  };
  if (typeof transaction !== 'object' || transaction === null) return complain('a transaction', transaction);
  if (!OUTCOMES.has(transaction.outcome)) return complain("an outcome 'ok', 'fail' or 'info'", transaction.outcome);
  if (!isAtom(transaction.process)) return complain('a process (a string or a number)', transaction.process);
  if (!Array.isArray(transaction.operations)) return complain('a list of operations', transaction.operations);
  for (const operation of transaction.operations as readonly MicroOperation[]) {
    if (operation?.f !== 'append' && operation?.f !== 'read')
      return complain("an operation 'append' or 'read'", operation);
    if (!isAtom(operation.key)) return complain('a key (a string or a number)', operation.key);
    if (operation.f === 'append') {
      if (!isAtom(operation.value)) return complain('an element (a string or a number)', operation.value);
    } else if (operation.value !== null && !(Array.isArray(operation.value) && operation.value.every(isAtom))) {
      return complain('a read of a list of elements, or of null', operation.value);
    }
  }
}

/** Excludes NaN, which is not equal to itself and so would never match a read. */
function isAtom(value: unknown): boolean {
  return typeof value === 'string' || (typeof value === 'number' && !Number.isNaN(value));
}

/** Formats an unexpected value for an error message. */
export function shown(value: unknown): string {
  const text = typeof value === 'object' ? jsonOrText(value) : String(value);
  return text.length > 80 ? `${text.slice(0, 77)}...` : text;
}
