/**
 * Caches the short string that a field usually holds, as the decoding counterpart of `TextSite`. A hit costs two or
 * three 32-bit comparisons, whereas `ShortStrings` would have to hash the bytes first.
 */

import type { ByteReader } from './byte-reader.ts';

/** With the one-byte header, these lengths fill one and three 32-bit words. */
const LENGTH_MIN = 3;
const LENGTH_MAX = 11;
/** The cached string stops being updated after this many changes, because caching a varying field does not help. */
const CHANGES_MAX = 8;

export class KnownText {
  private text = '';
  /** The header and the string as 32-bit words, which may overlap. */
  private first = 0;
  private middle = 0;
  private last = 0;
  private changes = 0;

  /**
   * Reads a string of `length` bytes whose one-byte header is at `at`. The caller updates the position. @throws
   * Malformed
   */
  read(source: Pick<ByteReader, 'position' | 'end' | 'text'>, view: DataView, at: number, length: number): string {
    const end = at + 1 + length;
    if (
      length >= LENGTH_MIN &&
      end <= source.end &&
      view.getInt32(at) === this.first &&
      view.getInt32(end - 4) === this.last &&
      (length < 8 || view.getInt32(at + 4) === this.middle)
    )
      return this.text;
    source.position = at + 1;
    const text = source.text(length);
    if (this.changes < CHANGES_MAX && length >= LENGTH_MIN && length <= LENGTH_MAX && text.length === length)
      this.keep(text);
    return text;
  }

  /**
   * Rebuilds the words from the ASCII string. Another thread could change the source bytes, and decoders share this
   * cache.
   */
  private keep(text: string): void {
    const view = new DataView(new ArrayBuffer(1 + LENGTH_MAX));
    view.setUint8(0, 0xa0 | text.length);
    for (let index = 0; index < text.length; index++) view.setUint8(1 + index, text.charCodeAt(index));
    this.changes++;
    this.text = text;
    this.first = view.getInt32(0);
    this.middle = view.getInt32(4);
    this.last = view.getInt32(1 + text.length - 4);
  }
}
