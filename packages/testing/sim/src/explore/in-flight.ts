/**
 * Interns in-flight messages as integers. Each envelope has a number, and so does each multiset of envelopes (or set of
 * queues, for FIFO links). The results of removing an envelope and of adding a batch are cached.
 */
import type { NodeId } from '@troupe/protocol';
import { Interner } from './interner.ts';
import { exactKeyOf } from './variants.ts';

export interface Envelope {
  readonly from: number;
  readonly to: number;
  readonly message: unknown;
  /** Identifies the ordered pair of nodes. */
  readonly channel: number;
}

interface Flight {
  /** Sorted by channel for FIFO links, or else by envelope number. */
  readonly envelopes: readonly number[];
  /** The distinct envelopes that may arrive next. */
  readonly next: readonly number[];
  readonly without: Map<number, number>;
  readonly withBatch: Map<number, number>;
}

export class InFlight {
  readonly #nodes: readonly NodeId[];
  readonly #fifo: boolean;
  readonly #copies: number;
  readonly #envelopes = new Interner<Envelope>();
  readonly #flights = new Interner<Flight>();
  /** The lists of envelopes that steps send. The empty list is number 0. */
  readonly #batches = new Interner<readonly number[]>();

  constructor(nodes: readonly NodeId[], { fifo, copies }: { readonly fifo: boolean; readonly copies: number }) {
    this.#nodes = nodes;
    this.#fifo = fifo;
    this.#copies = copies;
    this.batch([]);
    this.of([]);
  }

  envelope(number: number): Envelope {
    return this.#envelopes.at(number);
  }

  number(from: number, to: number, message: unknown): number {
    return this.#envelopes.number(`${from}>${to}:${exactKeyOf(message)}`, () => ({
      from,
      to,
      message,
      channel: from * this.#nodes.length + to,
    }));
  }

  batch(envelopes: readonly number[]): number {
    return this.#batches.number(envelopes.join(), () => envelopes);
  }

  batchAt(number: number): readonly number[] {
    return this.#batches.at(number);
  }

  /** Returns the envelopes that may arrive next. */
  next(flight: number): readonly number[] {
    return this.#flights.at(flight).next;
  }

  envelopesOf(flight: number): readonly number[] {
    return this.#flights.at(flight).envelopes;
  }

  without(flight: number, envelope: number): number {
    const { without, envelopes } = this.#flights.at(flight);
    let left = without.get(envelope);
    if (left === undefined) {
      left = this.of(envelopes.toSpliced(envelopes.indexOf(envelope), 1));
      without.set(envelope, left);
    }
    return left;
  }

  /** Inserts a duplicate right behind an in-flight envelope. */
  repeated(flight: number, envelope: number): number {
    const { envelopes } = this.#flights.at(flight);
    return this.of(envelopes.toSpliced(envelopes.indexOf(envelope), 0, envelope));
  }

  with(flight: number, batch: number): number {
    if (batch === 0) return flight;
    const { withBatch } = this.#flights.at(flight);
    let more = withBatch.get(batch);
    if (more === undefined) {
      more = this.#joined(this.#batches.at(batch), this.#flights.at(flight).envelopes);
      withBatch.set(batch, more);
    }
    return more;
  }

  /** Appends envelopes to those in flight, dropping any that exceed the `copies` limit. */
  #joined(added: readonly number[], envelopes: readonly number[]): number {
    const all = [...envelopes];
    for (const envelope of added) {
      if (all.filter((other) => other === envelope).length < this.#copies) all.push(envelope);
    }
    return this.of(all);
  }

  /** Interns exactly these envelopes. It ignores the `copies` limit, which duplication may exceed. */
  of(unsorted: readonly number[]): number {
    const order = (envelope: number): number => (this.#fifo ? this.envelope(envelope).channel : envelope);
    const envelopes = unsorted.toSorted((a, b) => order(a) - order(b));
    return this.#flights.number(envelopes.join(), () => ({
      envelopes,
      next: envelopes.filter(
        (envelope, index) => index === 0 || order(envelopes[index - 1] as number) !== order(envelope),
      ),
      without: new Map(),
      withBatch: new Map(),
    }));
  }
}
