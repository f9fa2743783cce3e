/**
 * A growing ring of messages, three slots each: kind, payload, origin. No object is made for a message.
 *
 * Its bound is the mailbox's capacity, which the cell keeps; a queue that drains after a flood gives its memory back.
 */

import type { Origin } from '../cell.ts';

/** Where a message is put that is taken, or looked at. */
export class Taken {
  kind = 0;
  payload: unknown = undefined;
  origin: Origin = undefined;
}

const STRIDE = 3;
const INITIAL = 8;
/** Messages; a larger ring is let go when it runs empty. */
const KEPT = 1_024;
/** Messages; a ring of up to so many is never made anew. */
const RENEWED = 64;

export class MessageQueue {
  private slots: unknown[] = new Array(INITIAL * STRIDE);
  private mask = INITIAL - 1;
  private head = 0;
  /** `first`, when the slots were made anew. */
  private renewedAt = 0;
  size = 0;
  /** The number of the oldest message. Each that is pushed has the next, and keeps it while others leave. */
  first = 0;
  /** Messages from this number on have kept theirs; those before it may have been moved, or put in front. */
  settled = 0;

  push(kind: number, payload: unknown, origin: Origin): void {
    if (this.size > this.mask) this.resize(this.slots.length * 2);
    const at = ((this.head + this.size) & this.mask) * STRIDE;
    const slots = this.slots;
    slots[at] = kind;
    slots[at + 1] = payload;
    slots[at + 2] = origin;
    this.size++;
  }

  /** Takes the oldest message. Call only where `size > 0`. */
  shift(into: Taken): void {
    this.take(this.head * STRIDE, into);
    this.head = (this.head + 1) & this.mask;
    this.first++;
    if (--this.size === 0 && this.mask >= RENEWED) this.renew();
  }

  /**
   * For a ring that has run empty. The collector notes each young object that an old one holds, which takes longer than to make its
   * slot anew: so a ring that many messages have passed through is replaced before it grows old.
   */
  private renew(): void {
    if (this.mask >= KEPT) this.mask = INITIAL - 1;
    else if (this.first - this.renewedAt <= this.mask >> 1) return;
    this.slots = new Array((this.mask + 1) * STRIDE);
    this.renewedAt = this.first;
    this.head = 0;
  }

  /** Takes the newest message, as `shift` the oldest. */
  pop(into: Taken): void {
    this.take(((this.head + --this.size) & this.mask) * STRIDE, into);
  }

  private take(at: number, into: Taken): void {
    const slots = this.slots;
    into.kind = slots[at] as number;
    into.payload = slots[at + 1];
    into.origin = slots[at + 2] as Origin;
    slots[at + 1] = undefined;
    slots[at + 2] = undefined;
  }

  unshift(kind: number, payload: unknown, origin: Origin): void {
    if (this.size > this.mask) this.resize(this.slots.length * 2);
    this.head = (this.head - 1) & this.mask;
    this.settled = Math.max(this.settled, this.first--);
    const at = this.head * STRIDE;
    this.slots[at] = kind;
    this.slots[at + 1] = payload;
    this.slots[at + 2] = origin;
    this.size++;
  }

  kindAt(index: number): number {
    return this.slots[((this.head + index) & this.mask) * STRIDE] as number;
  }

  payloadAt(index: number): unknown {
    return this.slots[((this.head + index) & this.mask) * STRIDE + 1];
  }

  originAt(index: number): Origin {
    return this.slots[((this.head + index) & this.mask) * STRIDE + 2] as Origin;
  }

  /** All messages, oldest first; each stands in the same object. */
  *all(): Iterable<Taken> {
    const taken = new Taken();
    for (let index = 0; index < this.size; index++) {
      const at = ((this.head + index) & this.mask) * STRIDE;
      taken.kind = this.slots[at] as number;
      taken.payload = this.slots[at + 1];
      taken.origin = this.slots[at + 2] as Origin;
      yield taken;
    }
  }

  replaceAt(index: number, kind: number, payload: unknown, origin: Origin): void {
    const at = ((this.head + index) & this.mask) * STRIDE;
    this.slots[at] = kind;
    this.slots[at + 1] = payload;
    this.slots[at + 2] = origin;
  }

  /** Takes a message out of the middle. Linear. */
  removeAt(index: number, into: Taken): void {
    const { slots, mask } = this;
    this.settled = Math.max(this.settled, this.first + index + 1);
    const at = ((this.head + index) & mask) * STRIDE;
    const [kind, payload, origin] = [slots[at] as number, slots[at + 1], slots[at + 2] as Origin];
    for (let i = index; i > 0; i--) {
      const to = ((this.head + i) & mask) * STRIDE;
      const from = ((this.head + i - 1) & mask) * STRIDE;
      slots[to] = slots[from];
      slots[to + 1] = slots[from + 1];
      slots[to + 2] = slots[from + 2];
    }
    this.shift(into);
    into.kind = kind;
    into.payload = payload;
    into.origin = origin;
  }

  private resize(length: number): void {
    const slots = new Array(length);
    for (let i = 0; i < this.size; i++) {
      const at = ((this.head + i) & this.mask) * STRIDE;
      slots[i * STRIDE] = this.slots[at];
      slots[i * STRIDE + 1] = this.slots[at + 1];
      slots[i * STRIDE + 2] = this.slots[at + 2];
    }
    this.slots = slots;
    this.mask = length / STRIDE - 1;
    this.head = 0;
  }
}
