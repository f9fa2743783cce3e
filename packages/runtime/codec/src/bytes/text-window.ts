/**
 * Decodes the ASCII strings of irregular data in portable frames. Converting bytes to a string takes a native call, which
 * costs more than copying a few hundred characters. The reader therefore converts a stretch of the frame once, and cuts
 * the strings out of it. Each of them keeps that window in memory, so it is no longer than a bundle.
 */

import type { HostBytes } from './host-bytes.ts';
import { BUNDLE_LENGTH_MAX } from './text-bundles.ts';

/** A shorter rest of a frame has too few strings for a window. */
const WINDOW_LENGTH_MIN = 128;
const NOT_ASCII = 0x8080_8080 | 0;

export class TextWindow {
  private text = '';
  /** The offsets of the bytes that `text` stands for. */
  private start = 0;
  private end = 0;

  /** Returns the string from `start` to `end`, or `undefined` if it must be decoded alone. Offsets must not decrease. */
  read(bytes: HostBytes, view: DataView, start: number, end: number, frameEnd: number): string | undefined {
    if (end > this.end && frameEnd - start < WINDOW_LENGTH_MIN) return undefined;
    let bits = 0;
    if (end - start < 4) for (let at = start; at < end; at++) bits |= view.getUint8(at);
    else {
      // The last word may overlap the one before it.
      bits = view.getInt32(end - 4, true);
      for (let at = start; at < end - 4; at += 4) bits |= view.getInt32(at, true);
    }
    if ((bits & NOT_ASCII) !== 0) return undefined;
    if (end > this.end) {
      this.start = start;
      this.end = Math.min(frameEnd, start + BUNDLE_LENGTH_MAX);
      this.text = bytes.latin1Slice(start, this.end);
    }
    return this.text.slice(start - this.start, end - this.start);
  }

  clear(): void {
    this.text = '';
    this.end = 0;
  }
}
