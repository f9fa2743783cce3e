/**
 * A member's copy of one partition. It holds records of two kinds, which are replicated alike: entries, in order of use,
 * and receipts, which hold the results of writes that may be repeated.
 */
import type { Value } from '@troupe/dht';
import { assert } from '@troupe/protocol';
import { Leases } from './leases.ts';

const ENTRY = 'e';

export const entryName = (key: string): string => ENTRY + key;
export const isEntryName = (name: string): boolean => name[0] === ENTRY;
export const keyOf = (name: string): string => name.slice(1);
export const sessionName = (client: string): string => `s${client}`;
export const requestName = (key: string, requestId: string): string => `r${key.length}:${key}${requestId}`;

export interface Stored {
  readonly name: string;
  readonly value: Value;
  /** On this member's clock, or Infinity. */
  readonly expiresAt: number;
  /** Orders the entries of all partitions of this member by their last use. */
  usedAt: number;
  older: Stored | undefined;
  newer: Stored | undefined;
}

/** The size that counts toward `maxBytes`. */
export const sizeOf = (name: string, value: Value): number => name.length - ENTRY.length + value.length;

export class Partition {
  readonly index: number;
  readonly records = new Map<string, Stored>();
  readonly leases = new Leases();
  entries = 0;
  bytes = 0;
  /** The least recently used entry. */
  oldest: Stored | undefined;
  #newest: Stored | undefined;
  /** A lower bound on all expiry times, which lets most sweeps skip the records. */
  #firstExpiry = Infinity;
  readonly #uses: { count: number };

  /** @param uses a counter that the partitions of a member share */
  constructor(index: number, uses: { count: number }) {
    this.index = index;
    this.#uses = uses;
  }

  /** Stores a record, or removes it if the value is `null`. */
  put(name: string, value: Value | null, expiresAt: number): void {
    const before = this.records.get(name);
    const isEntry = isEntryName(name);
    if (before !== undefined && isEntry) {
      this.#unlink(before);
      this.entries--;
      this.bytes -= sizeOf(name, before.value);
      assert((this.entries === 0) === (this.oldest === undefined), 'the count of entries to match the order of use');
    }
    if (value === null) return void this.records.delete(name);
    const stored: Stored = { name, value, expiresAt, usedAt: 0, older: undefined, newer: undefined };
    this.records.set(name, stored);
    this.#firstExpiry = Math.min(this.#firstExpiry, expiresAt);
    if (!isEntry) return;
    this.#append(stored);
    this.entries++;
    this.bytes += sizeOf(name, value);
  }

  markUsed(entry: Stored): void {
    this.#unlink(entry);
    this.#append(entry);
  }

  /** Lists the names of the expired records. A caller that reads to the end must remove all of them. */
  *expired(now: number): Generator<string> {
    if (this.#firstExpiry > now) return;
    let first = Infinity;
    for (const { name, expiresAt } of this.records.values()) {
      if (expiresAt <= now) yield name;
      else first = Math.min(first, expiresAt);
    }
    this.#firstExpiry = first;
  }

  #append(entry: Stored): void {
    entry.usedAt = ++this.#uses.count;
    entry.older = this.#newest;
    entry.newer = undefined;
    if (this.#newest === undefined) this.oldest = entry;
    else this.#newest.newer = entry;
    this.#newest = entry;
  }

  #unlink(entry: Stored): void {
    const { older, newer } = entry;
    assert((older === undefined ? this.oldest : older.newer) === entry, 'an entry to be in the order of use');
    if (older === undefined) this.oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
  }
}
