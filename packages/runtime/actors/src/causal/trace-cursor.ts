/**
 * Follows the trace memory of one node incarnation. A reading copies only the slots that are new, and decodes an event
 * only when the caller takes it. Its cost therefore depends on the traffic, and the caller can spread it over turns.
 */

import type { TraceEvent } from './system-trace.ts';
import { HEAD_BYTES, Head, slotBytes, type TraceMemory } from './trace-memory.ts';
import { runLength, SlotReader, slotsWritten, type TraceSource } from './trace-reader.ts';

/** A point in a history: the number of slots written, and the events in the last of them, whose run may still grow. */
export interface TracePosition {
  readonly slots: number;
  readonly run: number;
}

export const TRACE_START: TracePosition = { slots: 0, run: 0 };

/** Returns the current end of a history. It takes constant time. */
export function endOfTrace(memory: TraceMemory): TracePosition {
  const slots = slotsWritten(memory.bytes, countOf(memory));
  const run = slots === 0 ? 0 : runLength(memory, new Int32Array(memory.bytes), (slots - 1) % memory.slots);
  return { slots, run };
}

const countOf = ({ bytes }: TraceMemory): number => Atomics.load(new Int32Array(bytes, 0, HEAD_BYTES / 4), Head.Count);

export interface NewEvents {
  /** Whether some events were overwritten, or exceeded the trace's limit. They precede `events`. */
  readonly isCut: boolean;
  /** In recording order, with undefined for an invalid event. Take them before the next reading. */
  readonly events: Iterable<TraceEvent | undefined>;
}

export class TraceCursor {
  readonly #source: TraceSource;
  #position: TracePosition;
  /** Has the layout of the trace memory, and the slots of the last reading. */
  #copy: ArrayBuffer | undefined;

  constructor(source: TraceSource, position: TracePosition) {
    this.#source = source;
    this.#position = position;
  }

  /** Reads the events between the previous position and `to`. */
  advance(to: TracePosition): NewEvents {
    const { memory } = this.#source;
    const from = this.#position;
    this.#position = to;
    if (to.slots === from.slots && to.run === from.run) return { isCut: false, events: [] };
    const wanted = Math.max(0, from.slots - 1);
    const copy = this.#copySlots(Math.max(wanted, to.slots - memory.slots), to.slots);
    // Skip the oldest slots, which may have been overwritten since `to` was taken.
    const intact = to.slots + ((countOf(memory) - to.slots) >>> 0) + 1 - memory.slots;
    const reader = new SlotReader(this.#source, copy);
    const startOf = (index: number): number => (index === from.slots - 1 ? from.run : 0);
    const endOf = (index: number): number => (index === to.slots - 1 ? to.run : reader.runOf(index % memory.slots));
    const limit = memory.slots - 1;
    let [first, count] = [to.slots, 0];
    while (first > Math.max(wanted, intact) && count <= limit) count += endOf(--first) - startOf(first);
    const excess = Math.max(0, count - limit);
    function* events(): Iterable<TraceEvent | undefined> {
      for (let index = first; index < to.slots; index++)
        for (let at = startOf(index) + (index === first ? excess : 0), end = endOf(index); at < end; at++)
          yield reader.read(index % memory.slots, at);
    }
    return { isCut: first > wanted || excess > 0, events: events() };
  }

  /** Copies the slots in [first, end), and the texts that they refer to. */
  #copySlots(first: number, end: number): ArrayBuffer {
    const { memory } = this.#source;
    const { bytes, slots } = memory;
    const copy = (this.#copy ??= new ArrayBuffer(bytes.byteLength));
    const offsetOf = (slot: number): number => HEAD_BYTES + slot * slotBytes(memory);
    const transfer = (from: number, to: number): void =>
      new Uint8Array(copy).set(new Uint8Array(bytes, from, to - from), from);
    const start = first % slots;
    const stop = start + Math.max(0, end - first);
    transfer(offsetOf(start), offsetOf(Math.min(stop, slots)));
    if (stop > slots) transfer(offsetOf(0), offsetOf(stop - slots));
    transfer(offsetOf(slots), bytes.byteLength);
    return copy;
  }
}
