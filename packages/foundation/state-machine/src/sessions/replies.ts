/**
 * The results of one session that the client has not acknowledged yet, in a ring buffer indexed by sequence number.
 *
 * A Map would be slower. V8 repeatedly rebuilds a Map that grows at one end and shrinks at the other, and each old
 * table points to the next. Once one is in the old generation, all its successors and their results survive until a
 * full collection.
 */
import type { Ticks } from '@troupe/protocol';

/** @internal */
export interface Session<Result> {
  activeAt: Ticks;
  readonly replies: Replies<Reply<Result>>;
}

export const MALFORMED_RESULT = { kind: 'session-refused', reason: 'malformed-result' } as const;

/** The kept reply of an applied command. */
export type Reply<Result> = { readonly kind: 'done'; readonly result: Result } | typeof MALFORMED_RESULT;

const SLOTS_MIN = 16;

export class Replies<Reply extends object> {
  /** All results below this sequence number have been acknowledged. */
  answeredBelow = 0;
  /** The sequence number after the highest that has a result or has been acknowledged. */
  next = 0;
  /** Indexed by sequence number modulo the length, which is a power of two. */
  private slots: (Reply | undefined)[] = emptySlots<Reply>(SLOTS_MIN);

  get(sequence: number): Reply | undefined {
    const { answeredBelow, slots } = this;
    const isWithin = sequence >= answeredBelow && sequence - answeredBelow < slots.length;
    return isWithin ? slots[sequence & (slots.length - 1)] : undefined;
  }

  /** `sequence` must be at least `answeredBelow`. */
  set(sequence: number, reply: Reply): void {
    const distance = sequence - this.answeredBelow;
    if (distance >= this.slots.length) this.grow(distance + 1);
    if (sequence >= this.next) this.next = sequence + 1;
    this.slots[sequence & (this.slots.length - 1)] = reply;
  }

  forget(below: number): void {
    const { answeredBelow, slots } = this;
    if (below <= answeredBelow) return;
    this.answeredBelow = below;
    if (below > this.next) this.next = below;
    // A new array is cheaper than clearing this one, because the collector tracks each young object stored in an old
    // one.
    if (below - answeredBelow >= slots.length) this.slots = emptySlots<Reply>(slots.length);
    else
      for (let sequence = answeredBelow; sequence < below; sequence++) slots[sequence & (slots.length - 1)] = undefined;
  }

  /** Yields the results in sequence order. */
  *all(): Generator<[sequence: number, reply: Reply], void> {
    const { answeredBelow, slots } = this;
    // Loop over offsets, because incrementing a sequence number near 2^53 may not change it.
    for (let offset = 0; offset < slots.length; offset++) {
      const sequence = answeredBelow + offset;
      const reply = slots[sequence & (slots.length - 1)];
      if (reply !== undefined) yield [sequence, reply];
    }
  }

  private grow(needed: number): void {
    const kept = [...this.all()];
    let length = this.slots.length;
    while (length < needed) length *= 2;
    this.slots = emptySlots<Reply>(length);
    for (const [sequence, reply] of kept) this.slots[sequence & (length - 1)] = reply;
  }
}

function emptySlots<Reply>(length: number): (Reply | undefined)[] {
  return new Array<Reply | undefined>(length).fill(undefined);
}
