/**
 * Strings between threads. Converting a string to or from bytes takes a native call, which costs more than copying a few
 * hundred characters. The writer therefore joins consecutive strings of a frame into a bundle, and converts that once.
 * The reader cuts the strings out of the bundle.
 *
 * A string is `Token.Bundled` and its length. The first string of a bundle is preceded by `Token.Bundle`, the text of
 * the previous bundle, if any, and the distance to the text of its own. The text of the last bundle ends the frame.
 * Each text is a 16-bit header, then its characters as V8 stores them.
 */

import type { ByteWriter } from './byte-writer.ts';
import type { HostBytes } from './host-bytes.ts';
import { Malformed } from './malformed.ts';
import { Token } from './wire.ts';

/** A longer string is converted on its own. */
export const BUNDLED_LENGTH_MAX = 0xff;
/** A decoded string keeps its whole bundle in memory, so bundles are small. */
export const BUNDLE_LENGTH_MAX = 640;

/** The flags of a text's header. Its other bits are the number of characters. */
const WIDE = 1;
const PADDED = 2;
const FLAG_BITS = 2;

export class BundleWriter {
  /** The strings of the open bundle, joined. */
  private text = '';
  private length = 0;
  /** The offset of the open bundle's distance field, or -1 if no bundle is open. */
  private distanceAt = -1;

  get isOpen(): boolean {
    return this.distanceAt !== -1;
  }

  /** Writes a string of at most `BUNDLED_LENGTH_MAX` characters. @throws OVERFLOW */
  add(out: ByteWriter, text: string, length: number, start: number): number {
    const at = this.isOpen && this.length + length <= BUNDLE_LENGTH_MAX ? start : this.open(out, start);
    out.require(at + 2);
    out.view.setUint16(at, (Token.Bundled << 8) | length);
    this.text += text;
    this.length += length;
    return at + 2;
  }

  private open(out: ByteWriter, start: number): number {
    let at = out.byte(Token.Bundle, start);
    if (this.isOpen) at = this.close(out, at);
    out.require(at + 4);
    this.distanceAt = at;
    return at + 4;
  }

  /** Writes the text of the open bundle. @throws OVERFLOW */
  close(out: ByteWriter, at: number): number {
    const { text, length, distanceAt } = this;
    const { bytes } = out;
    const isWide = out.isWide(text);
    // Node.js makes an extra copy of code units at an odd address.
    const padding = isWide ? at & 1 : 0;
    const start = at + 2 + padding;
    const size = isWide ? 2 * length : length;
    out.require(start + size);
    out.view.setUint32(distanceAt, at - distanceAt);
    out.view.setUint16(at, (length << FLAG_BITS) | (padding * PADDED) | (isWide ? WIDE : 0));
    if (padding !== 0) bytes[at + 2] = 0;
    if (isWide) bytes.ucs2Write(text, start, size);
    else bytes.latin1Write(text, start, size);
    this.clear();
    return start + size;
  }

  /** Discards the open bundle. */
  clear(): void {
    this.text = '';
    this.length = 0;
    this.distanceAt = -1;
  }
}

export class BundleReader {
  private text = '';
  /** The number of characters that have been cut from `text`. */
  private taken = 0;
  /** The offsets of the current bundle's text. They are -1 before the first bundle of a frame. */
  private start = -1;
  private end = -1;

  /** Reads the bundle whose token ends at `position`, and returns the offset of its first string. @throws Malformed */
  open(bytes: HostBytes, view: DataView, position: number, frameEnd: number): number {
    const at = this.skip(position);
    const start = at + 4 <= frameEnd ? at + view.getUint32(at) : frameEnd;
    if (start < at + 4 || start + 2 > frameEnd) throw new Malformed('a bundle beyond the end');
    const header = view.getUint16(start);
    const isWide = (header & WIDE) !== 0;
    const first = start + ((header & PADDED) === 0 ? 2 : 3);
    const end = first + (header >> FLAG_BITS) * (isWide ? 2 : 1);
    if (end > frameEnd) throw new Malformed('a bundle beyond the end');
    this.text = isWide ? bytes.ucs2Slice(first, end) : bytes.latin1Slice(first, end);
    this.taken = 0;
    this.start = start;
    this.end = end;
    return at + 4;
  }

  /** Returns the next string of the current bundle. @throws Malformed */
  take(length: number): string {
    const { text, taken } = this;
    if (length === 0 || taken + length > text.length) throw new Malformed('a string beyond its bundle');
    return text.slice(taken, (this.taken = taken + length));
  }

  /** Returns the offset after the current bundle's text, which must start at `position`. @throws Malformed */
  skip(position: number): number {
    if (this.start === -1) return position;
    if (position !== this.start) throw new Malformed('a bundle at another offset');
    return this.end;
  }

  clear(): void {
    this.text = '';
    this.taken = 0;
    this.start = this.end = -1;
  }
}
