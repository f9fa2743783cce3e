/**
 * The buffers that `Encoder.encode` writes into. A value that does not fit is encoded again from its start, so the first
 * buffer is sized from recent frames.
 */

import { uninitializedBytes } from './host-bytes.ts';

const BYTES_MIN = 16 * 1024;
/** A buffer up to this size is reused. */
const KEPT_BYTES_MAX = 256 * 1024;
/** Growing steeply costs little, because the pages of a buffer take no memory until they are written. */
const GROWTH = 16;

/** Where a frame that is posted may be left: in the caller's memory, or in the reused buffer. */
export type FrameTarget = Uint8Array | 'lent';

export class FrameBuffers {
  private readonly bytesMax: number;
  private kept: Uint8Array = new Uint8Array(0);
  /** The size of the largest recent frame. It halves with each smaller one. */
  private recent = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  first(target: FrameTarget | undefined): Uint8Array {
    const wanted = withMargin(this.recent);
    return typeof target === 'object' && target.length >= wanted ? target : this.atLeast(wanted);
  }

  /** Returns the next buffer for a frame of at least `needed` bytes that overflowed `buffer`. */
  after(buffer: Uint8Array, needed: number): Uint8Array {
    return this.atLeast(Math.max(GROWTH * buffer.length, withMargin(needed)));
  }

  isReused(buffer: Uint8Array): boolean {
    return buffer === this.kept;
  }

  /** Whether the next frame overwrites this one. */
  lends(frame: Uint8Array): boolean {
    return frame.buffer === this.kept.buffer;
  }

  /** With a target, the frame may also be a view of a new buffer that it fills more than half of. That saves a copy. */
  finish(buffer: Uint8Array, end: number, target: FrameTarget | undefined): Uint8Array {
    this.recent = Math.max(end, Math.floor(this.recent / 2));
    const isView =
      buffer === this.kept ? target === 'lent' : buffer === target || (target !== undefined && 2 * end > buffer.length);
    return isView ? buffer.subarray(0, end) : buffer.slice(0, end);
  }

  private atLeast(wanted: number): Uint8Array {
    const length = Math.min(Math.max(wanted, BYTES_MIN), this.bytesMax);
    if (length > KEPT_BYTES_MAX) return uninitializedBytes(length);
    if (length > this.kept.length) this.kept = uninitializedBytes(length);
    return this.kept;
  }
}

const withMargin = (bytes: number): number => Math.ceil(1.25 * bytes);
