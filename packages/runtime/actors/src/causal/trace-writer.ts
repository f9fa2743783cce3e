/**
 * Writes events to trace memory without allocating objects. Only the owning node writes.
 *
 * Large fields are private, because a deep comparison of two refs, as in a test, can reach this object.
 */

import type { Interface } from '../definition/interface.ts';
import type { ActorRef } from '../send/ref.ts';
import type { Times } from './system-clock.ts';
import {
  HEAD_BYTES,
  Head,
  Real,
  type RecordedKind,
  RUN_MAX,
  slotBytes,
  Total,
  TRACE_KINDS,
  type TraceMemory,
  textsOf,
  Word,
} from './trace-memory.ts';
import { TextWriter } from './trace-texts.ts';

/** The numeric code of each event kind. */
export const CODES = Object.fromEntries(TRACE_KINDS.map((kind, code) => [kind, code])) as {
  readonly [K in RecordedKind]: number;
};

/** The cached label numbers of a definition, valid while `half` is the current half. */
interface Labels {
  readonly half: number;
  readonly type: number;
  readonly kinds: (number | undefined)[];
}

export class TraceWriter {
  #slots!: number;
  #stride!: number;
  #width!: number;
  #words!: Int32Array;
  #reals!: Float64Array;
  #labels!: TextWriter;
  #reasons!: TextWriter;
  readonly #known = new Map<Interface, Labels>();
  #lastInterface: Interface | undefined = undefined;
  #lastLabels: Labels | undefined = undefined;
  /** The numbers of slots and events written. */
  #count = 0;
  #events = 0;
  /** The offset of the current slot, in int32 words. */
  #base = 0;
  /**
   * The run in the last slot, valid while `#count` equals `#runAt`: its length, and the values that the next event
   * needs to join it.
   */
  #runAt = -1;
  #run = 0;
  #code = 0;
  #kind = 0;
  #node = 0;
  #who: unknown = undefined;
  #whom: unknown = undefined;
  #at = 0;
  #lamport = 0;
  #sent = 0;

  constructor(memory: TraceMemory) {
    this.attach(memory);
  }

  /** Redirects further writes to private memory. */
  detach(): void {
    const bytes = new ArrayBuffer(this.#words.byteLength);
    this.attach({ bytes, slots: this.#slots, stampWidth: this.#width });
  }

  private attach(memory: TraceMemory): void {
    const { bytes, slots, stampWidth } = memory;
    const [labels, reasons] = textsOf(memory, bytes);
    this.#slots = slots;
    this.#width = stampWidth;
    this.#stride = slotBytes(memory);
    this.#words = new Int32Array(bytes);
    this.#reals = new Float64Array(bytes, 0, bytes.byteLength >> 3);
    this.#labels = new TextWriter(labels, this.#words.subarray(Head.Labels, Head.Labels + 1));
    this.#reasons = new TextWriter(reasons, this.#words.subarray(Head.Reasons, Head.Reasons + 1));
  }

  /** Begins an event with all optional fields empty. `end` publishes it. @param code one of `CODES` */
  begin(code: number, at: number, lamport: number, times: Times): void {
    const words = this.#words;
    const reals = this.#reals;
    const start = HEAD_BYTES + (this.#count % this.#slots) * this.#stride;
    const base = start >> 2;
    this.#base = base;
    words[base + Word.Kind] = code;
    for (let word = Word.Text; word <= Word.Sender; word++) words[base + word] = 0;
    const real = start >> 3;
    reals[real + Real.At] = at;
    reals[real + Real.Times] = lamport;
    const width = this.#width;
    for (let number = 1; number <= width; number++) reals[real + Real.Times + number] = times[number] as number;
  }

  end(): void {
    this.#reals[Total.Events] = ++this.#events;
    this.#reals[Total.Slots] = ++this.#count;
    Atomics.store(this.#words, Head.Count, this.#count | 0);
  }

  /**
   * Appends an event to the run in the last slot and returns true, if possible. Otherwise the caller writes a new slot,
   * which starts a new run. `who`, `whom`, `node` and `kind` must determine everything in the slot except its times.
   */
  joins(
    code: number,
    kind: number,
    node: number,
    who: unknown,
    whom: unknown,
    at: number,
    lamport: number,
    sent: number,
  ): boolean {
    if (
      this.#runAt === this.#count &&
      lamport === this.#lamport &&
      sent === this.#sent &&
      who === this.#who &&
      whom === this.#whom &&
      kind === this.#kind &&
      code === this.#code &&
      node === this.#node &&
      at === this.#at &&
      this.#run < RUN_MAX &&
      (code !== CODES.begin || this.#run % 2 === 0)
    ) {
      this.#sent++;
      this.join();
      return true;
    }
    // Events with multi-number stamps cannot form runs, because a stamp cannot be derived from the previous one.
    this.#runAt = this.#width === 0 ? this.#count + 1 : -1;
    this.#run = 1;
    this.#code = code;
    this.#kind = kind;
    this.#node = node;
    this.#who = who;
    this.#whom = whom;
    this.#at = at;
    this.#lamport = lamport + 1;
    this.#sent = sent + 1;
    return false;
  }

  /** Appends a handler's end to the current run and returns true, if the run's last event is that handler's start. */
  closes(who: unknown, at: number, lamport: number): boolean {
    const isNext = this.#runAt === this.#count && lamport === this.#lamport && at === this.#at && who === this.#who;
    if (!isNext || this.#code !== CODES.begin || this.#run % 2 === 0) return false;
    this.join();
    return true;
  }

  private join(): void {
    const words = this.#words;
    const word = this.#base + Word.Kind;
    this.#lamport++;
    words[word] = ((words[word] as number) & 0xffff) | (this.#run++ << 16);
    this.#reals[Total.Events] = ++this.#events;
  }

  label(text: string): void {
    this.#words[this.#base + Word.Text] = this.#labels.numberOf(text);
  }

  reason(text: string): void {
    this.#words[this.#base + Word.Text] = -this.#reasons.numberOf(text);
  }

  peer(node: number): void {
    this.#words[this.#base + Word.Peer] = node + 1;
  }

  /** @param at `Word.Actor` or `Word.Target` */
  actor(at: number, ref: ActorRef): void {
    const words = this.#words;
    const word = this.#base + at;
    const name = ref.name === undefined ? 0 : this.#labels.numberOf(ref.name);
    words[word] = this.labelsOf(ref.interface).type;
    words[word + 1] = name;
    words[word + 2] = ref.id || (ref.cell?.serial ?? 0);
  }

  /** Sets the event's text to the name of a message kind. */
  kind(of: Interface, kind: number): void {
    const { kinds } = this.labelsOf(of);
    this.#words[this.#base + Word.Text] = kinds[kind] ?? this.newKind(of, kind);
  }

  /** Sets the event's message: its frame type, sending node and send time. */
  message(frame: number, node: number, lamport: number): void {
    const words = this.#words;
    const base = this.#base;
    words[base + Word.Kind] = (words[base + Word.Kind] as number) | (frame << 8);
    words[base + Word.Sender] = node + 1;
    this.#reals[(base >> 1) + Real.Sent] = lamport;
  }

  private labelsOf(of: Interface): Labels {
    const texts = this.#labels;
    let labels = of === this.#lastInterface ? this.#lastLabels : this.#known.get(of);
    if (labels === undefined || labels.half !== texts.half) {
      // Write the name before reading `half`, because the write may switch halves.
      const type = texts.numberOf(of.name);
      labels = { half: texts.half, type, kinds: [] };
      this.#known.set(of, labels);
    }
    this.#lastInterface = of;
    this.#lastLabels = labels;
    return labels;
  }

  private newKind(of: Interface, kind: number): number {
    const name = of.kinds[kind];
    const number = this.#labels.numberOf(name ?? 'signal');
    if (name !== undefined) this.labelsOf(of).kinds[kind] = number;
    return number;
  }
}
