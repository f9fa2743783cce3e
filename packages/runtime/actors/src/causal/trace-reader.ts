/**
 * Reads trace memory that another thread may be writing or may have corrupted. Invalid slots are skipped and counted,
 * and the cost of a read is bounded by the size of the memory.
 */

import { isCounter } from '@troupe/clocks';
import type { Ticks } from '@troupe/protocol';
import { FrameType } from '../nodes/wire.ts';
import { LABEL_MARK } from './core-label.ts';
import type { SystemClock } from './system-clock.ts';
import type { TracedActor, TracedMessage, TraceEvent } from './system-trace.ts';
import { HEAD_BYTES, Head, Real, slotBytes, TRACE_KINDS, type TraceMemory, textsOf, Word } from './trace-memory.ts';
import { TextReader } from './trace-texts.ts';

/** The memory to read, and the context needed to decode it. */
export interface TraceSource {
  readonly memory: TraceMemory;
  readonly node: number;
  readonly life: number;
  /** The names of all nodes, by index. */
  readonly names: readonly string[];
  /** A fresh clock, used only to validate and decode stamps. */
  readonly clock: SystemClock | undefined;
}

interface TraceReading {
  /** In recording order. */
  readonly events: readonly TraceEvent[];
  /** The total number of events recorded, including dropped ones. */
  readonly recorded: number;
  /** The number of invalid slots. */
  readonly refused: number;
}

const FRAMES = { [FrameType.Tell]: 'tell', [FrameType.Ask]: 'ask', [FrameType.Reply]: 'reply' } as const;
const OTHER_FRAMES = { [FrameType.Failure]: 'failure', [FrameType.Control]: 'control' } as const;
const FRAME_NAMES: Readonly<Record<number, TracedMessage['frame']>> = { ...FRAMES, ...OTHER_FRAMES };

export function readTrace(source: TraceSource): TraceReading {
  const { slots, bytes } = source.memory;
  const head = new Int32Array(bytes, 0, HEAD_BYTES / 4);
  const [, total] = new Float64Array(bytes, 0, 2);
  const before = Atomics.load(head, Head.Count);
  const copy = bytes.slice(0);
  const during = (Atomics.load(head, Head.Count) - before) >>> 0;
  // The slots before this one were complete when the copy started.
  const written = slotsWritten(copy, before);
  const reader = new SlotReader(source, copy);
  const events: TraceEvent[] = [];
  let refused = 0;
  // Skip the oldest slots, which may have been overwritten during the copy.
  const first = Math.max(0, written + during + 1 - slots);
  const limit = slots - 1;
  for (let index = written - 1; index >= first && events.length < limit; index--) {
    const slot = index % slots;
    for (let at = reader.runOf(slot) - 1; at >= 0 && events.length < limit; at--) {
      const event = reader.read(slot, at);
      if (event !== undefined) events.push(event);
      else {
        refused++;
        break;
      }
    }
  }
  const found = events.length + refused;
  return { events: events.reverse(), recorded: isCounter(total) ? Math.max(total, found) : found, refused };
}

/** Returns the total number of slots at the time when the head's count, which is modulo 2^32, was read. */
export function slotsWritten(bytes: ArrayBufferLike, count: number): number {
  const [total] = new Float64Array(bytes, 0, 1);
  return isCounter(total) ? Math.max(0, total - ((total - count) >>> 0)) : 0;
}

/** Returns the number of events in a slot. @param words the trace memory, or a copy of it */
export function runLength(memory: TraceMemory, words: Int32Array, slot: number): number {
  const word = words[(HEAD_BYTES + slot * slotBytes(memory)) >> 2] as number;
  return memory.stampWidth === 0 ? (word >>> 16) + 1 : 1;
}

export class SlotReader {
  private readonly source: TraceSource;
  private readonly words: Int32Array;
  private readonly reals: Float64Array;
  private readonly labels: TextReader;
  private readonly reasons: TextReader;

  constructor(source: TraceSource, copy: ArrayBufferLike) {
    const { memory } = source;
    this.source = source;
    this.words = new Int32Array(copy);
    this.reals = new Float64Array(copy, 0, copy.byteLength >> 3);
    // Read the offsets from the live memory, so that texts overwritten during the copy count as lost.
    const head = new Int32Array(memory.bytes, 0, HEAD_BYTES / 4);
    const [labels, reasons] = textsOf(memory, copy);
    this.labels = new TextReader(labels, Atomics.load(head, Head.Labels));
    this.reasons = new TextReader(reasons, Atomics.load(head, Head.Reasons));
  }

  runOf(slot: number): number {
    return runLength(this.source.memory, this.words, slot);
  }

  /** @param place the index of the event in the slot's run */
  read(slot: number, place: number): TraceEvent | undefined {
    const { source, words, reals } = this;
    const start = HEAD_BYTES + slot * slotBytes(source.memory);
    const base = start >> 2;
    const real = start >> 3;
    const word = (at: number): number => words[base + at] as number;
    const lamport = (reals[real + Real.Times] as number) + place;
    const at = reals[real + Real.At];
    const first = TRACE_KINDS[word(Word.Kind) & 0xff];
    const isHandler = first === 'begin';
    const kind = isHandler && place % 2 === 1 ? 'end' : first;
    const number = word(Word.Text);
    const text = number < 0 ? this.reasons.textOf(-number) : this.labels.textOf(number);
    if (kind === undefined || text === undefined || !isCounter(lamport) || !Number.isFinite(at)) return undefined;
    const actor = this.actor(base + Word.Actor);
    const peer = this.node(word(Word.Peer));
    const message = this.message(base, (word(Word.Kind) >>> 8) & 0xff, isHandler ? place >> 1 : place);
    const stamp = this.stamp(real + Real.Times, lamport);
    if (actor === REFUSED || peer === REFUSED || message === REFUSED || stamp === REFUSED) return undefined;
    const [name = text, label] = isHandler ? text.split(LABEL_MARK) : [];
    return {
      kind,
      node: source.names[source.node] as string,
      life: source.life,
      at: at as number,
      lamport,
      text: name,
      ...(label === undefined || kind !== 'begin' ? {} : { label }),
      ...(stamp === undefined ? {} : { stamp }),
      ...(actor === undefined ? {} : { actor }),
      ...(peer === undefined ? {} : { peer }),
      ...(message === undefined ? {} : { message }),
    };
  }

  private actor(word: number): TracedActor | undefined | typeof REFUSED {
    const [type = 0, name = 0, id = 0] = this.words.subarray(word, word + 3);
    if (type === 0) return undefined;
    const texts = { type: this.labels.textOf(type), name: this.labels.textOf(name) };
    if (texts.type === undefined || texts.name === undefined) return REFUSED;
    return { type: texts.type, ...(name === 0 ? {} : { name: texts.name }), id: id >>> 0 };
  }

  private node(index: number): string | undefined | typeof REFUSED {
    if (index === 0) return undefined;
    return this.source.names[index - 1] ?? REFUSED;
  }

  private message(base: number, type: number, place: number): TracedMessage | undefined | typeof REFUSED {
    const { words, reals } = this;
    const node = this.node(words[base + Word.Sender] as number);
    if (node === undefined) return undefined;
    const sent = (reals[(base >> 1) + Real.Sent] as number) + place;
    const frame = FRAME_NAMES[type];
    const target = this.actor(base + Word.Target);
    if (node === REFUSED || target === REFUSED || frame === undefined || !isCounter(sent)) return REFUSED;
    return { id: `${node}/${sent}`, frame, ...(target === undefined ? {} : { target }) };
  }

  private stamp(from: number, lamport: number): unknown {
    const { clock, memory, node } = this.source;
    if (clock === undefined || clock.width !== memory.stampWidth) return undefined;
    const times = clock.width === 0 ? [lamport] : this.reals.subarray(from, from + 1 + clock.width);
    // Check only the stamp's form. The maximum `now` disables the clock offset check.
    const isSound = clock.refusal(times, node, Number.MAX_SAFE_INTEGER as Ticks) === undefined;
    return isSound ? clock.stampOf(times, node) : REFUSED;
  }
}

const REFUSED: unique symbol = Symbol('refused');
