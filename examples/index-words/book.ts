/**
 * The bookkeeping of the index: which shard holds each piece, and which reader is working on it. This module has only
 * plain data and functions. The `Ledger` actor wraps it.
 *
 * A piece goes to the shard on its reader's node, so a node that dies loses only the pieces that it has read. Nothing is
 * counted twice: a piece keeps its target until that shard restarts, and a shard rejects duplicates and batches for
 * its earlier incarnations.
 */

import type { Piece, Skip } from './piece.ts';
import type { Order, Report, Target } from './protocol.ts';

interface Entry {
  readonly piece: Piece;
  state: 'waiting' | 'ordered' | 'settled';
  /** The only incarnation of a shard that may hold the piece. */
  target: Target | undefined;
  /** The reader of the latest order. */
  reader: number | undefined;
  /** The files skipped in the read that settled the piece. */
  skipped: readonly Skip[];
}

export interface Book {
  readonly entries: Entry[];
  isListed: boolean;
  settled: number;
  /** From index `next` on, the ids of pieces waiting for a reader. Some may have been settled since they were queued. */
  readonly queue: number[];
  next: number;
  /** The current incarnation of each shard. Shard N and reader N run on the same node. */
  readonly incarnations: number[];
  readonly readers: { starts: number; orders: number }[];
  /** The number of skipped files, by reason. */
  readonly skipped: Record<Skip, number>;
  retries: number;
  repeats: number;
  /** The number of confirmed batches that were lost in shard restarts. */
  lost: number;
}

export interface Progress {
  /** The number of batches that the shards hold, out of `batches`. Each piece has one batch. */
  readonly confirmed: number;
  readonly batches: number;
  readonly isListed: boolean;
  readonly isComplete: boolean;
  /** The current incarnation of each shard. */
  readonly incarnations: readonly number[];
  /** How often each reader has started. */
  readonly readerStarts: readonly number[];
  /** The number of skipped files, by reason. */
  readonly skipped: Readonly<Record<Skip, number>>;
  readonly retries: number;
  readonly repeats: number;
  readonly lost: number;
}

/** The maximum orders per reader: one in progress, and one queued so that the reader is never idle. */
const ORDERS_MAX = 2;

export function newBook(nodes: number): Book {
  return {
    entries: [],
    isListed: false,
    settled: 0,
    queue: [],
    next: 0,
    incarnations: Array.from({ length: nodes }, () => 0),
    readers: Array.from({ length: nodes }, () => ({ starts: 0, orders: 0 })),
    skipped: { binary: 0, generated: 0, unreadable: 0, changed: 0 },
    retries: 0,
    repeats: 0,
    lost: 0,
  };
}

/** Adds pieces, which must arrive in id order starting at 0. */
export function list(book: Book, pieces: readonly Piece[]): void {
  for (const piece of pieces) {
    book.entries.push({ piece, state: 'waiting', target: undefined, reader: undefined, skipped: [] });
    book.queue.push(piece.id);
  }
}

/** Records that a shard has started empty, requeues its pieces, and returns its new incarnation. */
export function startShard(book: Book, shard: number): number {
  for (const entry of book.entries) {
    if (entry.target?.shard !== shard) continue;
    if (entry.state === 'settled') {
      book.settled--;
      book.lost++;
      for (const skip of entry.skipped) book.skipped[skip]--;
    }
    entry.target = undefined;
    requeue(book, entry);
  }
  book.incarnations[shard] = at(book.incarnations, shard) + 1;
  return at(book.incarnations, shard);
}

/** Records that a reader has started, and requeues the orders of its previous incarnation. */
export function startReader(book: Book, reader: number): void {
  const started = at(book.readers, reader);
  started.starts++;
  started.orders = 0;
  for (const entry of book.entries) if (entry.state === 'ordered' && entry.reader === reader) requeue(book, entry);
}

/** Returns the next order for a reader, unless it is at its limit or no work is left. */
export function takeOrder(book: Book, reader: number): Order | undefined {
  const taker = at(book.readers, reader);
  while (taker.orders < ORDERS_MAX && book.next < book.queue.length) {
    const entry = at(book.entries, at(book.queue, book.next++));
    if (entry.state !== 'waiting') continue;
    entry.state = 'ordered';
    entry.reader = reader;
    entry.target ??= { shard: reader, incarnation: at(book.incarnations, reader) };
    taker.orders++;
    return { piece: entry.piece, target: entry.target };
  }
  return undefined;
}

/** Records a report. If its target has restarted, `startShard` has already requeued the piece. */
export function take(book: Book, { reader, piece, target, ack, skipped, retries }: Report): void {
  const entry = at(book.entries, piece);
  const taker = at(book.readers, reader);
  taker.orders = Math.max(0, taker.orders - 1);
  book.retries += retries;
  if (ack === 'repeat') book.repeats++;
  if (entry.state === 'settled' || target.incarnation !== at(book.incarnations, target.shard)) return;
  entry.state = 'settled';
  entry.skipped = skipped;
  book.settled++;
  for (const skip of skipped) book.skipped[skip]++;
}

export function progressOf(book: Book): Progress {
  return {
    confirmed: book.settled,
    batches: book.entries.length,
    isListed: book.isListed,
    isComplete: !book.incarnations.includes(0) && book.isListed && book.settled === book.entries.length,
    incarnations: [...book.incarnations],
    readerStarts: book.readers.map(({ starts }) => starts),
    skipped: { ...book.skipped },
    retries: book.retries,
    repeats: book.repeats,
    lost: book.lost,
  };
}

function requeue(book: Book, entry: Entry): void {
  entry.state = 'waiting';
  book.queue.push(entry.piece.id);
}

function at<T>(list: readonly T[], index: number): T {
  const found = list[index];
  if (found === undefined) throw new RangeError(`Expected an index below ${list.length}, got ${index}.`);
  return found;
}
