/** The records that a member writes, and the durable state that they add up to. */
import type { NodeId } from '@troupe/protocol';
import type { Configuration, Entry, LogIndex, LogPosition, LogSnapshot, Term } from '../log/entry.ts';

/** One atomic durable write. */
export type RaftRecord =
  /**
   * The first record of a store: its owner and the initial configuration. An empty configuration means that the member
   * waits to be added.
   */
  | {
      readonly kind: 'identity';
      readonly cluster: string;
      readonly self: NodeId;
      readonly bootstrap: Configuration;
      /** See `RaftOptions.joinedAfter`. */
      readonly joinedAfter?: LogPosition | undefined;
    }
  | { readonly kind: 'hard-state'; readonly term: Term; readonly vote: NodeId | null }
  /**
   * Replaces the entries from `index` on. It has no effect unless the preceding durable entry has `previousTerm`,
   * because then an earlier write has failed.
   */
  | {
      readonly kind: 'append';
      readonly index: LogIndex;
      readonly previousTerm: Term;
      readonly entries: readonly Entry[];
    }
  /**
   * A part of a log snapshot whose own record is still to come. Writing in parts lets votes and entries pass in
   * between. A part has no effect by itself, and the final record is sufficient if a part is missing.
   */
  | {
      readonly kind: 'log-snapshot-part';
      readonly lastIncludedIndex: LogIndex;
      readonly lastIncludedTerm: Term;
      /** The size of the whole snapshot. @units bytes */
      readonly size: number;
      readonly offset: number;
      readonly data: Uint8Array;
    }
  /**
   * Replaces the entries up to its index, or the whole log if the log does not match it. An older snapshot is ignored.
   */
  | { readonly kind: 'log-snapshot'; readonly snapshot: LogSnapshot };

/** The state that survives a crash: the fold of all records. */
export interface RaftDurable {
  cluster: string;
  self: NodeId;
  /** The configuration before index 1. */
  bootstrap: Configuration;
  joinedAfter?: LogPosition | undefined;
  term: Term;
  vote: NodeId | null;
  snapshot: LogSnapshot | null;
  /** The entries after the log snapshot, or from index 1. */
  entries: Entry[];
}
