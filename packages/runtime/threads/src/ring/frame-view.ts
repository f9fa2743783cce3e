/** Typed views of a buffer that holds frames: either a ring's data or its spill area. */
import {
  ATTEMPT_MASK,
  ATTEMPT_UNIT,
  ATTEMPTS_RECORDED_MAX,
  FLAG_OUT_OF_BAND,
  FLAG_RELEASED,
  FLAG_WAITS,
  FRAME_BYTES_MAX,
  LENGTH_MASK,
  LONG_HEADER_BYTES,
  MAGIC,
  TYPE_PADDING,
} from './frame.ts';

export class FrameView {
  declare readonly words: Int32Array;
  declare readonly floats: Float64Array;
  declare readonly bytes: Uint8Array;

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory);
    this.floats = new Float64Array(memory);
    // Use a Buffer, because decoders read strings through its methods when they can.
    this.bytes = Buffer.from(memory);
  }

  /** Returns the bytes that the frame at `offset` occupies, or 0 if there is no plausible frame. */
  span(offset: number, available: number): number {
    const word = this.words[offset >> 2]!;
    const span = ((word & LENGTH_MASK) + 7) & ~7;
    return word >>> 24 === MAGIC && span <= available ? span : 0;
  }

  isPadding(offset: number): boolean {
    return (this.words[(offset >> 2) + 1]! & 0xff) === TYPE_PADDING;
  }

  /** Fills a range with padding frames, wrapping around at `size`. */
  pad(position: number, bytes: number, size: number): void {
    for (let done = 0; done < bytes;) {
      const offset = (position + done) & (size - 1);
      const length = Math.min(bytes - done, size - offset, FRAME_BYTES_MAX);
      this.words[offset >> 2] = (MAGIC << 24) | length;
      this.words[(offset >> 2) + 1] = TYPE_PADDING;
      done += length;
    }
  }

  /** Returns whether this is padding or a released frame. */
  isSpent(offset: number): boolean {
    const word = this.words[(offset >> 2) + 1]!;
    return (word & 0xff) === TYPE_PADDING || ((word >>> 24) & FLAG_RELEASED) !== 0;
  }

  /** Adds the frame's out-of-band part ids to `parts`, if it is a placeholder. */
  addParts(offset: number, parts: Set<number>): void {
    if (((this.words[(offset >> 2) + 1]! >>> 24) & FLAG_OUT_OF_BAND) === 0) return;
    const ids = (offset + LONG_HEADER_BYTES) >> 2;
    for (const id of [this.words[ids]! >>> 0, this.words[ids + 2]! >>> 0]) if (id !== 0) parts.add(id);
  }

  /**
   * A plain store is enough: `terminate()` stops a thread between stores, and the next reader starts after it has
   * exited.
   */
  markReleased(offset: number): void {
    const at = (offset >> 2) + 1;
    this.words[at] = this.words[at]! | (FLAG_RELEASED << 24);
  }

  /** Counts an attempt to handle the frame. The count saturates at its maximum. */
  markBegun(offset: number): void {
    const at = (offset >> 2) + 1;
    if (this.attempts(offset) < ATTEMPTS_RECORDED_MAX) this.words[at] = this.words[at]! + (ATTEMPT_UNIT << 24);
  }

  /** Undoes an attempt, for a frame that is still held but that no handler is working on. */
  markAside(offset: number): void {
    const at = (offset >> 2) + 1;
    const isAttempt = this.attempts(offset) > 0;
    this.words[at] = (this.words[at]! & ~(FLAG_WAITS << 24)) - (isAttempt ? ATTEMPT_UNIT << 24 : 0);
  }

  markWaiting(offset: number): void {
    const at = (offset >> 2) + 1;
    this.words[at] = this.words[at]! | (FLAG_WAITS << 24);
  }

  /**
   * Called after a crash. Discounts the attempt of a handler that was only awaiting, unless such handlers are
   * suspected.
   */
  settleAttempt(offset: number, blamesWaiting: boolean): void {
    const at = (offset >> 2) + 1;
    const word = this.words[at]!;
    if (((word >>> 24) & FLAG_WAITS) === 0) return;
    const isAttempt = blamesWaiting || this.attempts(offset) === 0;
    this.words[at] = (word & ~(FLAG_WAITS << 24)) - (isAttempt ? 0 : ATTEMPT_UNIT << 24);
  }

  attempts(offset: number): number {
    return ((this.words[(offset >> 2) + 1]! >>> 24) & ATTEMPT_MASK) / ATTEMPT_UNIT;
  }
}
