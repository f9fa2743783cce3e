/**
 * The bookkeeping of the index: which shards hold each piece, and which reader is working on it. This module has only
 * plain data and functions. The `Ledger` actor wraps it.
 *
 * A piece is settled once the current incarnation of every shard has confirmed its batch. A restarted shard is empty,
 * so all settled pieces are read again for that shard only. Nothing is counted twice: shards deduplicate batches by
 * piece id, and confirmations from earlier incarnations are ignored.
 */

import type { Piece, Skip } from './piece.ts';
import type { Order, Report } from './protocol.ts';

interface Entry {
  readonly piece: Piece;
  state: 'waiting' | 'ordered' | 'settled';
  /** The files skipped in the most recent read. */
  skipped: readonly Skip[];
}

export interface Book {
  readonly entries: Entry[];
  isListed: boolean;
  settled: number;
  /**
   * From index `next` on, the ids of pieces waiting for a reader. Some may have been settled since they were queued.
   */
  readonly queue: number[];
  next: number;
  readonly shards: { incarnation: number; held: Set<number> }[];
  /** The pieces assigned to each reader. */
  readonly readers: { starts: number; orders: Set<number> }[];
  /** The number of skipped files, by reason. */
  readonly skipped: Record<Skip, number>;
  retries: number;
  repeats: number;
  /** The number of confirmed batches that were lost in shard restarts. */
  lost: number;
}

export interface Progress {
  readonly pieces: number;
  /** The number of batches that the shards hold, out of `batches`. */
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
/** The queue is compacted after this many entries have been consumed. */
const QUEUE_DONE_MAX = 4_096;

export function newBook(shards: number, readers: number): Book {
  return {
    entries: [],
    isListed: false,
    settled: 0,
    queue: [],
    next: 0,
    shards: Array.from({ length: shards }, () => ({ incarnation: 0, held: new Set() })),
    readers: Array.from({ length: readers }, () => ({ starts: 0, orders: new Set() })),
    skipped: { binary: 0, unreadable: 0, changed: 0 },
    retries: 0,
    repeats: 0,
    lost: 0,
  };
}

/** Adds pieces, which must arrive in id order starting at 0. */
export function list(book: Book, pieces: readonly Piece[]): void {
  for (const piece of pieces) {
    book.entries.push({ piece, state: 'waiting', skipped: [] });
    book.queue.push(piece.id);
  }
}

/** Records that a shard has started empty, and returns its new incarnation. */
export function startShard(book: Book, shard: number): number {
  const started = at(book.shards, shard);
  book.lost += started.held.size;
  started.held = new Set();
  started.incarnation++;
  for (const entry of book.entries) {
    if (entry.state !== 'settled') continue;
    book.settled--;
    wait(book, entry);
  }
  return started.incarnation;
}

/** Records that a reader has started, and requeues the orders of its previous incarnation. */
export function startReader(book: Book, reader: number): void {
  const started = at(book.readers, reader);
  started.starts++;
  for (const id of started.orders) {
    const entry = at(book.entries, id);
    if (entry.state === 'ordered') wait(book, entry);
  }
  started.orders.clear();
}

/** Returns the next order for a reader, unless it is at its limit or no work is left. */
export function takeOrder(book: Book, reader: number): Order | undefined {
  const { orders } = at(book.readers, reader);
  while (orders.size < ORDERS_MAX && book.next < book.queue.length) {
    const entry = at(book.entries, at(book.queue, book.next++));
    if (book.next >= QUEUE_DONE_MAX) {
      book.queue.splice(0, book.next);
      book.next = 0;
    }
    if (entry.state !== 'waiting') continue;
    entry.state = 'ordered';
    orders.add(entry.piece.id);
    return { piece: entry.piece, shards: lacking(book, entry.piece.id) };
  }
  return undefined;
}

export function take(book: Book, report: Report): void {
  const entry = at(book.entries, report.piece);
  const wasOrdered = at(book.readers, report.reader).orders.delete(report.piece);
  book.retries += report.retries;
  for (const [shard, ack] of report.acks) {
    if (ack.isRepeat) book.repeats++;
    const { incarnation, held } = at(book.shards, shard);
    if (ack.incarnation === incarnation) held.add(report.piece);
  }
  for (const skip of entry.skipped) book.skipped[skip]--;
  for (const skip of report.skipped) book.skipped[skip]++;
  entry.skipped = report.skipped;
  if (entry.state === 'settled') return;
  if (lacking(book, report.piece).length === 0) {
    entry.state = 'settled';
    book.settled++;
  } else if (wasOrdered) wait(book, entry);
}

export function progressOf(book: Book): Progress {
  const isStarted = book.shards.every(({ incarnation }) => incarnation > 0);
  return {
    pieces: book.entries.length,
    confirmed: book.shards.reduce((sum, { held }) => sum + held.size, 0),
    batches: book.entries.length * book.shards.length,
    isListed: book.isListed,
    isComplete: isStarted && book.isListed && book.settled === book.entries.length,
    incarnations: book.shards.map(({ incarnation }) => incarnation),
    readerStarts: book.readers.map(({ starts }) => starts),
    skipped: { ...book.skipped },
    retries: book.retries,
    repeats: book.repeats,
    lost: book.lost,
  };
}

function lacking(book: Book, piece: number): number[] {
  return book.shards.flatMap(({ held }, shard) => (held.has(piece) ? [] : [shard]));
}

function wait(book: Book, entry: Entry): void {
  entry.state = 'waiting';
  book.queue.push(entry.piece.id);
}

function at<T>(list: readonly T[], index: number): T {
  const found = list[index];
  if (found === undefined) throw new RangeError(`Expected an index below ${list.length}, got ${index}.`);
  return found;
}
