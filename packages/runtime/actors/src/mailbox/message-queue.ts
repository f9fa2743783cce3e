/**
 * A growing ring buffer of messages. Each message takes three slots (kind, payload, origin), so no object is allocated
 * for it. The cell enforces the capacity. A large ring shrinks when it becomes empty.
 */

import type { Origin } from '../cell/cell.ts';

/** A reusable holder for a message that is read from a queue. */
export class Taken {
  kind = 0;
  payload: unknown = undefined;
  origin: Origin = undefined;
}

const STRIDE = 3;
const INITIAL = 8;
/** A ring for more messages than this shrinks when it becomes empty. */
const KEPT = 1_024;
/** A ring for up to this many messages is never replaced by `renew`. */
const RENEWED = 64;

export class MessageQueue {
  private slots: unknown[] = new Array(INITIAL * STRIDE);
  private mask = INITIAL - 1;
  private head = 0;
  /** The value of `first` when the ring was last replaced. */
  private renewedAt = 0;
  size = 0;
  /** The sequence number of the oldest message. Each pushed message gets the next number. */
  first = 0;
  /**
   * Messages with this number or higher still have their original numbers. Earlier ones may have been moved or
   * prepended.
   */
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

  /** Removes the oldest message. The queue must not be empty. */
  shift(into: Taken): void {
    this.take(this.head * STRIDE, into);
    this.head = (this.head + 1) & this.mask;
    this.first++;
    if (--this.size === 0 && this.mask >= RENEWED) this.renew();
  }

  /**
   * Replaces an empty, heavily used ring before it reaches the old generation. Storing young objects in an old array
   * triggers the GC's write barrier, which costs more than allocating a new array.
   */
  private renew(): void {
    if (this.mask >= KEPT) this.mask = INITIAL - 1;
    else if (this.first - this.renewedAt <= this.mask >> 1) return;
    this.slots = new Array((this.mask + 1) * STRIDE);
    this.renewedAt = this.first;
    this.head = 0;
  }

  /** Removes the newest message. The queue must not be empty. */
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

  /** Moves all messages of another queue to the front of this one, in their order. */
  prepend(messages: MessageQueue): void {
    const last = new Taken();
    while (messages.size > 0) {
      messages.pop(last);
      this.unshift(last.kind, last.payload, last.origin);
    }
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

  /** Yields all messages, oldest first, reusing one object. */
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

  /** Removes the message at `index`, in linear time. */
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
