/** The messages of the index's actors. Protocols are written as interfaces because the actors refer to each other. */

import type { Ref } from 'troupe';
import type { Piece, Skip } from './piece.ts';

/** Read this piece, and deliver its identifiers to these shards. */
export interface Order {
  readonly piece: Piece;
  readonly shards: readonly number[];
}

/** The identifiers of one piece that belong to one shard. Resent until confirmed, and deduplicated by piece id. */
export interface Batch {
  readonly piece: number;
  readonly words: readonly string[];
  readonly counts: readonly number[];
}

/** Confirms that this incarnation of the shard holds the batch. `isRepeat` means that it already had it. */
export interface Ack {
  readonly incarnation: number;
  readonly isRepeat: boolean;
}

/** The result of an order. */
export interface Report {
  readonly reader: number;
  readonly piece: number;
  /** By shard. */
  readonly acks: ReadonlyMap<number, Ack>;
  readonly skipped: readonly Skip[];
  /** The number of retried deliveries. */
  readonly retries: number;
}

/** A chunk of a shard's counts. */
export interface Entries {
  readonly incarnation: number;
  readonly words: readonly string[];
  readonly counts: readonly number[];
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
