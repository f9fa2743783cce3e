/**
 * The spill area holds frames that would otherwise pin the ring, such as one whose handler is still awaiting after
 * later frames have finished.
 *
 * It is in shared memory, so it outlives the thread. Frames are appended to one of two halves. When that half is full,
 * the live frames are copied to the other, and a single store switches halves. A crash at any point therefore leaves
 * one valid half.
 *
 * Each record is a frame preceded by two words: its span and its ring position. When a half is full of live frames,
 * `add` fails and the ring fills up, which applies backpressure.
 */
import { PADDING_BYTES_MIN } from './frame.ts';
import { FrameView } from './frame-view.ts';
import { SPILL_HALF } from './memory.ts';

const RECORD_HEADER_BYTES = 8;

interface Record {
  offset: number;
  readonly span: number;
}

export class Spill {
  readonly view: FrameView;
  readonly #control: Int32Array;
  readonly #halfBytes: number;
  /** The live frames, oldest first, keyed by the handle that the sink received. */
  readonly #records = new Map<number, Record>();
  #half: number;
  #used: number;
  #liveBytes = 0;

  constructor(control: Int32Array, memory: SharedArrayBuffer) {
    this.view = new FrameView(memory);
    this.#control = control;
    this.#halfBytes = (memory.byteLength / 2) & ~7;
    this.#half = Atomics.load(control, SPILL_HALF) === 1 ? 1 : 0;
    const used = Atomics.load(control, SPILL_HALF + 1 + this.#half);
    this.#used = used >= 0 && used <= this.#halfBytes && used % 8 === 0 ? used : 0;
  }

  offsetOf(handle: number): number | undefined {
    return this.#records.get(handle)?.offset;
  }

  /** Copies a frame into the spill area. Returns `false` if it is full. */
  add(handle: number, source: FrameView, offset: number, span: number): boolean {
    const bytes = RECORD_HEADER_BYTES + span;
    if (this.#liveBytes + bytes > this.#halfBytes) return false;
    if (this.#used + bytes > this.#halfBytes) this.#compact();
    const at = this.#half * this.#halfBytes + this.#used;
    this.view.words[at >> 2] = span;
    this.view.words[(at >> 2) + 1] = handle | 0;
    this.view.bytes.set(source.bytes.subarray(offset, offset + span), at + RECORD_HEADER_BYTES);
    this.#use(this.#used + bytes);
    this.#records.set(handle, { offset: at + RECORD_HEADER_BYTES, span });
    this.#liveBytes += bytes;
    return true;
  }

  release(handle: number): void {
    const record = this.#records.get(handle);
    if (record === undefined) return;
    this.view.markReleased(record.offset);
    this.#records.delete(handle);
    this.#liveBytes -= RECORD_HEADER_BYTES + record.span;
    if (this.#records.size === 0) this.#use(0);
  }

  /**
   * Assigns a handle to each live frame after a crash, and returns the handles, oldest first. Stops at the first
   * invalid record.
   *
   * @param parts Receives the ids of the frames' out-of-band parts.
   */
  survivors(blamesWaiting: boolean, parts: Set<number>): number[] {
    const handles: number[] = [];
    const base = this.#half * this.#halfBytes;
    for (let at = 0; at + RECORD_HEADER_BYTES < this.#used;) {
      const offset = base + at + RECORD_HEADER_BYTES;
      const span = this.view.span(offset, this.#used - at - RECORD_HEADER_BYTES);
      if (span < PADDING_BYTES_MIN || span !== this.view.words[(offset - RECORD_HEADER_BYTES) >> 2]) break;
      if (!this.view.isSpent(offset)) {
        this.view.settleAttempt(offset, blamesWaiting);
        this.view.addParts(offset, parts);
        // Negative handles cannot collide with ring positions.
        const handle = -1 - handles.length;
        handles.push(handle);
        this.#records.set(handle, { offset, span });
        this.#liveBytes += RECORD_HEADER_BYTES + span;
      }
      at += RECORD_HEADER_BYTES + span;
    }
    return handles;
  }

  /** Returns whether a record is a copy of the frame at this ring position and offset, ignoring its marks. */
  isCopyOf(handle: number, position: number, source: FrameView, offset: number): boolean {
    const record = this.#records.get(handle);
    if (record === undefined || this.view.words[(record.offset - 4) >> 2] !== position) return false;
    if (source.words[offset >> 2] !== this.view.words[record.offset >> 2]) return false;
    const copy = this.view.bytes.subarray(record.offset + 8, record.offset + record.span);
    return Buffer.compare(copy, source.bytes.subarray(offset + 8, offset + record.span)) === 0;
  }

  #compact(): void {
    const half = 1 - this.#half;
    let used = 0;
    for (const record of this.#records.values()) {
      const from = record.offset - RECORD_HEADER_BYTES;
      const to = half * this.#halfBytes + used;
      this.view.bytes.copyWithin(to, from, from + RECORD_HEADER_BYTES + record.span);
      record.offset = to + RECORD_HEADER_BYTES;
      used += RECORD_HEADER_BYTES + record.span;
    }
    // Store the half's length before switching to it.
    Atomics.store(this.#control, SPILL_HALF + 1 + half, used);
    Atomics.store(this.#control, SPILL_HALF, half);
    this.#half = half;
    this.#used = used;
  }

  #use(bytes: number): void {
    this.#used = bytes;
    Atomics.store(this.#control, SPILL_HALF + 1 + this.#half, bytes);
  }
}

/**
 * Called by the writer. Returns the ids of the out-of-band parts that live spilled frames refer to, or `undefined` if
 * the reader changed the spill area during the scan.
 */
export function spilledParts(control: Int32Array, view: FrameView): ReadonlySet<number> | undefined {
  const parts = new Set<number>();
  const half = Atomics.load(control, SPILL_HALF) === 1 ? 1 : 0;
  const used = Atomics.load(control, SPILL_HALF + 1 + half);
  const base = half * ((view.bytes.length / 2) & ~7);
  for (let at = 0; at + RECORD_HEADER_BYTES < used;) {
    const offset = base + at + RECORD_HEADER_BYTES;
    const span = view.span(offset, used - at - RECORD_HEADER_BYTES);
    if (span < PADDING_BYTES_MIN) return undefined;
    if (!view.isSpent(offset)) view.addParts(offset, parts);
    at += RECORD_HEADER_BYTES + span;
  }
  const isSame = Atomics.load(control, SPILL_HALF) === half && Atomics.load(control, SPILL_HALF + 1 + half) === used;
  return isSame ? parts : undefined;
}
