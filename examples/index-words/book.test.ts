import { describe, expect, it } from 'vitest';
import { type Book, list, newBook, progressOf, startReader, startShard, take, takeOrder } from './book.ts';
import type { Skip } from './piece.ts';
import type { Ack, Order } from './protocol.ts';

const NODES = 2;

function bookOf(pieces: number): Book {
  const book = newBook(NODES);
  for (let node = 0; node < NODES; node++) {
    startShard(book, node);
    startReader(book, node);
  }
  list(
    book,
    Array.from({ length: pieces }, (_, id) => ({ id, slices: [] })),
  );
  book.isListed = true;
  return book;
}

function report(book: Book, reader: number, { piece, target }: Order, ack: Ack = 'added', skipped: Skip[] = []): void {
  take(book, { reader, piece: piece.id, target, ack, skipped, retries: 0 });
}

function mustTake(book: Book, reader: number): Order {
  const order = takeOrder(book, reader);
  if (order === undefined) throw new Error('Expected an order, got none.');
  return order;
}

function finish(book: Book): void {
  for (let order = takeOrder(book, 0); order !== undefined; order = takeOrder(book, 0)) report(book, 0, order);
}

describe('the book of the index', () => {
  it('is complete when every piece is listed and confirmed', () => {
    const book = bookOf(5);
    book.isListed = false;
    finish(book);
    expect(progressOf(book)).toMatchObject({ confirmed: 5, batches: 5, isComplete: false });
    book.isListed = true;
    expect(progressOf(book).isComplete).toBe(true);
  });

  it('is not complete before its shards have started', () => {
    const book = newBook(NODES);
    book.isListed = true;
    expect(progressOf(book).isComplete).toBe(false);
  });

  it('gives a reader at most two orders at a time', () => {
    const book = bookOf(5);
    const first = mustTake(book, 0);
    mustTake(book, 0);
    expect(takeOrder(book, 0)).toBeUndefined();
    report(book, 0, first);
    expect(mustTake(book, 0).piece.id).toBe(2);
  });

  it('requeues only the pieces of a restarted shard', () => {
    const book = bookOf(4);
    report(book, 1, mustTake(book, 1));
    finish(book);
    expect(startShard(book, 1)).toBe(2);
    expect(progressOf(book)).toMatchObject({ confirmed: 3, isComplete: false, lost: 1 });
    expect(mustTake(book, 0)).toMatchObject({ piece: { id: 0 }, target: { shard: 0 } });
    expect(takeOrder(book, 0)).toBeUndefined();
  });

  it('keeps the target of a restarted reader, because the shard may have its batch', () => {
    const book = bookOf(1);
    const order = mustTake(book, 0);
    startReader(book, 0);
    expect(mustTake(book, 1)).toEqual(order);
    report(book, 1, order, 'repeat');
    expect(progressOf(book)).toMatchObject({ isComplete: true, confirmed: 1, repeats: 1 });
  });

  it('counts a skipped file once, however often it is read', () => {
    const book = bookOf(1);
    for (const node of [0, 1]) {
      report(book, node, mustTake(book, node), 'added', ['binary', 'unreadable']);
      expect(progressOf(book).skipped).toEqual({ binary: 1, generated: 0, unreadable: 1, changed: 0 });
      startShard(book, node);
    }
  });

  it('leaves each piece in exactly one shard after any sequence of restarts and late reports', () => {
    for (let seed = 1; seed <= 200; seed++) {
      let state = seed;
      const draw = (n: number): number => {
        state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
        return (state >>> 8) % n;
      };
      const book = bookOf(20);
      const held = [new Set<number>(), new Set<number>()];
      const deliver = ({ piece, target }: Order): Ack => {
        if (target.incarnation !== book.incarnations[target.shard]) return 'outdated';
        held[target.shard]?.add(piece.id);
        return 'added';
      };
      const inFlight: (() => void)[] = [];
      for (let step = 0; step < 200; step++) {
        const node = draw(NODES);
        const order = draw(3) > 0 ? takeOrder(book, node) : undefined;
        if (order === undefined) inFlight.splice(draw(inFlight.length + 1), 1)[0]?.();
        else
          inFlight.push(() => {
            const ack = deliver(order);
            inFlight.push(() => report(book, node, order, ack));
          });
        if (draw(20) === 0) startReader(book, node);
        if (draw(20) !== 0) continue;
        held[node]?.clear();
        startShard(book, node);
      }
      for (let node = 0; node < NODES; node++) startReader(book, node);
      for (let order = takeOrder(book, 0); order; order = takeOrder(book, 0)) report(book, 0, order, deliver(order));
      expect(progressOf(book).isComplete, `seed ${seed}`).toBe(true);
      const pieces = held.flatMap((shard) => [...shard]).sort((a, b) => a - b);
      expect(pieces, `seed ${seed}`).toEqual(Array.from({ length: 20 }, (_, id) => id));
    }
  });
});
