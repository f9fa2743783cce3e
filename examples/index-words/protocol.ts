/** The messages of the index's actors. Protocols are written as interfaces because the actors refer to each other. */

import type { Ref } from 'troupe';
import type { Piece, Skip } from './piece.ts';

/** One incarnation of a shard. */
export interface Target {
  readonly shard: number;
  readonly incarnation: number;
}

/** Read this piece, and deliver its identifiers to this incarnation of a shard. */
export interface Order {
  readonly piece: Piece;
  readonly target: Target;
}

/** Identifiers with their counts, for one incarnation of a shard or from it. */
export interface Entries {
  readonly incarnation: number;
  /** Separated by spaces. One string is cheaper to send than many, and keeps no file's text in memory. */
  readonly words: string;
  readonly counts: readonly number[];
}

/** The identifiers of one piece. Resent until the shard answers, and deduplicated by piece id. */
export interface Batch extends Entries {
  readonly piece: number;
}

/** `repeat` means that the shard already had the batch, and `outdated` that it was for an earlier incarnation. */
export type Ack = 'added' | 'repeat' | 'outdated';

/** The result of an order. */
export interface Report {
  readonly reader: number;
  readonly piece: number;
  readonly target: Target;
  readonly ack: Ack;
  readonly skipped: readonly Skip[];
  /** The number of retried deliveries. */
  readonly retries: number;
}

export interface LedgerProtocol {
  list(pieces: readonly Piece[]): void;
  /** All pieces have been listed. */
  listed(): void;
  /** A shard has started empty. Returns its incarnation. */
  shardStarts(shard: number): number;
  /** A reader has started, with no orders. */
  readerStarts(start: { readonly reader: number; readonly ref: Ref<ReaderProtocol> }): void;
  report(report: Report): void;
}

export interface ReaderProtocol {
  read(order: Order): void;
}

export interface ShardProtocol {
  add(batch: Batch): Ack;
  entries(): AsyncIterable<Entries>;
}

/** Adds entries to a table of counts. */
export function addEntries(table: Map<string, number>, { words, counts }: Entries): void {
  const list = words.split(' ');
  for (let at = 0; at < counts.length; at++) {
    const word = list[at] as string;
    table.set(word, (table.get(word) ?? 0) + (counts[at] as number));
  }
}
