/**
 * Infers the version order of each list from its longest read.
 *
 * Every read of a list should be a prefix of the longest one. A read that is not is an anomaly, and yields only the wr
 * dependency on its last element.
 */

import type { AppendLog } from './append-log.ts';
import type { Element } from './transaction.ts';

/** A read by a committed transaction. */
export interface ObservedRead {
  readonly transaction: number;
  readonly key: number;
  /**
   * The list without the transaction's own trailing appends. They are not a version until it commits, and other
   * transactions may commit first.
   */
  readonly value: readonly Element[];
  /** Whether the list did not end with the transaction's earlier appends, so that `value` is the whole list. */
  readonly missesOwnAppends: boolean;
  /** Whether the value is a prefix of the key's version order. */
  prefix: boolean;
  repeats: boolean;
}

export interface VersionOrder {
  readonly elements: readonly Element[];
  readonly places: ReadonlyMap<Element, number>;
  /** The read that defines the order, or undefined if the key was never read. */
  readonly longest: ObservedRead | undefined;
  readonly reads: readonly ObservedRead[];
  /** Whether every read is a prefix of the order. */
  readonly total: boolean;
  /** Committed appends that no read observed. They follow the whole order and are unordered among themselves. */
  readonly unobserved: readonly Element[];
}

/**
 * Returns the order of each key. Also marks an indeterminate transaction as committed if one of its appends was read.
 */
export function inferVersionOrders(log: AppendLog): VersionOrder[] {
  const readsByKey: ObservedRead[][] = log.keys.map(() => []);
  for (const read of observedReads(log)) readsByKey[read.key]!.push(read);
  const orders = readsByKey.map(orderOf);
  orders.forEach(({ reads, elements }, key) => {
    markCommitted(log, key, elements);
    for (const { value, prefix } of reads) if (!prefix) markCommitted(log, key, value);
  });
  return orders.map((order, key) => ({ ...order, unobserved: unobserved(log, order, key) }));
}

function unobserved({ keys, committed }: AppendLog, { places }: VersionOrder, key: number): Element[] {
  const elements: Element[] = [];
  for (const { transaction, element } of keys[key]!.appends.values()) {
    if (committed[transaction] === 1 && !places.has(element)) elements.push(element);
  }
  return elements;
}

function* observedReads({ transactions, keyNumbers }: AppendLog): Generator<ObservedRead> {
  for (let transaction = 0; transaction < transactions.length; transaction++) {
    const { outcome, operations } = transactions[transaction]!;
    if (outcome !== 'ok') continue;
    const own = new Map<number, Element[]>();
    for (const operation of operations) {
      const key = keyNumbers.get(operation.key)!;
      const appended = own.get(key);
      if (operation.f === 'append') {
        if (appended === undefined) own.set(key, [operation.value]);
        else appended.push(operation.value);
      } else if (operation.value !== null) {
        const value = appended === undefined ? operation.value : withoutOwn(operation.value, appended);
        const missesOwnAppends = appended !== undefined && value === operation.value;
        yield { transaction, key, value, missesOwnAppends, prefix: true, repeats: false };
      }
    }
  }
}

/** Strips the transaction's own appends from the end. If they are not there, returns the anomalous list unchanged. */
function withoutOwn(value: readonly Element[], own: readonly Element[]): readonly Element[] {
  const start = value.length - own.length;
  if (start < 0) return value;
  return own.every((element, at) => value.indexOf(element) === start + at) ? value.slice(0, start) : value;
}

function orderOf(reads: ObservedRead[]): VersionOrder {
  let longest = longestOf(reads);
  if (longest !== undefined && repeats(longest.value)) {
    for (const read of reads) read.repeats = repeats(read.value);
    longest = longestOf(reads.filter((read) => !read.repeats));
  }
  const elements = longest?.value ?? [];
  const places = new Map(elements.map((element, place) => [element, place]));
  let total = true;
  for (const read of reads) {
    read.prefix = isPrefix(read.value, elements);
    if (read.prefix) continue;
    total = false;
    read.repeats = repeats(read.value);
  }
  return { elements, places, longest, reads, total, unobserved: [] };
}

function longestOf(reads: readonly ObservedRead[]): ObservedRead | undefined {
  let longest: ObservedRead | undefined;
  for (const read of reads) if (longest === undefined || read.value.length > longest.value.length) longest = read;
  return longest;
}

function repeats(value: readonly Element[]): boolean {
  return new Set(value).size < value.length;
}

function isPrefix(value: readonly Element[], of: readonly Element[]): boolean {
  if (value === of) return true;
  if (value.length > of.length) return false;
  // Compare from the end, where differences are more likely.
  for (let place = value.length - 1; place >= 0; place--) if (value[place] !== of[place]) return false;
  return true;
}

function markCommitted({ keys, transactions, committed }: AppendLog, key: number, value: readonly Element[]): void {
  for (const element of value) {
    const append = keys[key]!.appends.get(element);
    if (append !== undefined && transactions[append.transaction]!.outcome === 'info') committed[append.transaction] = 1;
  }
}
