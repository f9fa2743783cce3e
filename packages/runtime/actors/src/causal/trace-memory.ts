/**
 * The memory in which one node incarnation records its most recent events. If it is shared, the main node can read it
 * at any time, even when the node hangs or has exited.
 *
 *   head (32 bytes)  total slots, total events (float64) | slots modulo 2^32, stored last | label and reason offsets
 *   slots            fixed-size entries: see `Word` and `Real`
 *   labels           definition names, actor names and message kinds: see `TextWriter`
 *   reasons          error texts, kept separately so that they cannot evict labels
 *
 * One slot can hold a run of consecutive sends, receipts, or alternating handler starts and ends. The events of a run
 * are identical, except that their own and their messages' Lamport times increase by one.
 *
 * A reader copies the whole memory and compares the slot count before and after. It skips slots that may have been
 * overwritten in between.
 */

import { optionInvalid } from '../diagnostics/option.ts';
import { textUnits } from './trace-texts.ts';

export const HEAD_BYTES = 32;
export const Head = { Count: 4, Labels: 5, Reasons: 6 } as const;
/** Float64 words of the head. */
export const Total = { Slots: 0, Events: 1 } as const;

/** Int32 words of a slot. */
export const Word = {
  /**
   * The event kind (8 bits), the message's frame type (8 bits), and the number of further events in the run (16 bits).
   */
  Kind: 0,
  /** The number of a label, or the negated number of a reason. */
  Text: 1,
  /** The event's actor as three words: type, name and id. The type is 0 if there is no actor. */
  Actor: 2,
  /** The message's target as three words: type, name and id. */
  Target: 5,
  /** The other node involved, and the node that sent the message. Both are stored as index + 1, and 0 means none. */
  Peer: 8,
  Sender: 9,
} as const;
/**
 * Float64 words of a slot: the physical time, the Lamport time of the message's send, and the event's Lamport time and
 * stamp.
 */
export const Real = { At: 5, Sent: 6, Times: 7 } as const;
const SLOT_BYTES = 64;

/** The most events in one slot. */
export const RUN_MAX = 2 ** 16;

/** The event kinds. A slot stores an index into this list. */
export const TRACE_KINDS = [
  'start',
  'send',
  'receive',
  'begin',
  'end',
  'spawn',
  'stop',
  'fail',
  'restart',
  'timer',
  'node-down',
  'node-up',
] as const;
/** The kind of an event that a trace records. */
export type RecordedKind = (typeof TRACE_KINDS)[number];

export interface TraceMemory {
  readonly bytes: ArrayBufferLike;
  /** One more than the number of events kept, because one slot may be partly written. */
  readonly slots: number;
  /** How many stamp numbers each slot has space for: either all of them or 0. */
  readonly stampWidth: number;
}

/** Stamps with more numbers than this are not recorded. */
export const STAMP_WIDTH_MAX = 512;

export const slotBytes = ({ stampWidth }: TraceMemory): number => SLOT_BYTES + 8 * stampWidth;

/** Returns the two equally sized text rings, in the trace memory or a copy of it. */
export function textsOf(
  memory: TraceMemory,
  bytes: ArrayBufferLike,
): readonly [labels: Uint16Array, reasons: Uint16Array] {
  const units = textUnits(memory.slots - 1);
  const at = HEAD_BYTES + memory.slots * slotBytes(memory);
  return [new Uint16Array(bytes, at, units), new Uint16Array(bytes, at + 2 * units, units)];
}

/** The size limit per incarnation, because offsets are signed 32-bit integers. */
const BYTES_MAX = 2 ** 31 - 1;

/**
 * @param limit the number of events to keep
 * @throws TROUPE_OPTION_INVALID
 */
export function createTraceMemory(limit: number, width: number, isShared: boolean): TraceMemory {
  const slots = limit + 1;
  const stampWidth = width > STAMP_WIDTH_MAX ? 0 : width;
  const slot = SLOT_BYTES + 8 * stampWidth;
  const others = HEAD_BYTES + 4 * textUnits(limit);
  const size = slots * slot + others;
  if (size > BYTES_MAX) {
    const most = Math.floor((BYTES_MAX - others) / slot) - 1;
    throw optionInvalid('trace.limit', `at most ${most} where a stamp has ${stampWidth} numbers`, limit);
  }
  const bytes = isShared ? new SharedArrayBuffer(size) : new ArrayBuffer(size);
  return { bytes, slots, stampWidth };
}
