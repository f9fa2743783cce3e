/**
 * Transactions over named lists, as observed by clients.
 *
 * All writes are appends, and each element is appended to a key at most once. A read therefore reveals the order of all
 * earlier versions of the list, from which dependencies can be inferred (Kingsbury and Alvaro, VLDB 2020, §3).
 */

import type { Outcome, Process } from '../history/history.ts';

/** The name of a list. */
export type Key = string | number;

/** An element of a list. It must be unique within its list. */
export type Element = string | number;

/** Appends `value` to the list `key`. */
export interface Append {
  readonly f: 'append';
  readonly key: Key;
  readonly value: Element;
}

/** Reads the whole list `key`. */
export interface Read {
  readonly f: 'read';
  readonly key: Key;
  /** The list that was read, or null if the result is unknown. Use `[]` for an empty or missing list. */
  readonly value: readonly Element[] | null;
}

/** One read or append within a transaction. */
export type MicroOperation = Append | Read;

/** A transaction, as observed by the client that ran it. */
export interface Transaction {
  /** The client. Its transactions must appear in the history in the order in which it ran them. */
  readonly process: Process;
  /** `ok` if committed, `fail` if aborted, `info` if indeterminate. */
  readonly outcome: Outcome;
  /** The reads and appends, in execution order. */
  readonly operations: readonly MicroOperation[];
  /** The index of the invocation in the sequence of all events, not a timestamp. Required for `strict-serializable`. */
  readonly invokedAt?: number;
  /** The index of the return in the same sequence. Required for `strict-serializable` if the outcome is `ok`. */
  readonly returnedAt?: number;
}
