/**
 * The decoder's side of a `TextSite`: a field where the same short text usually stands. To know it again takes a comparison of two
 * or three words, where `ShortStrings` would hash it first.
 */

import type { ByteReader } from './byte-reader.ts';

/** With their one byte of header these fill one word, and three. */
const LENGTH_MIN = 3;
const LENGTH_MAX = 11;
/** A field whose text keeps changing gains nothing: after so many changes it keeps the text that it has. */
const CHANGES_MAX = 8;

export class KnownText {
  private text = '';
  /** Words of the header and the text, which may overlap. */
  private first = 0;
  private middle = 0;
  private last = 0;
  private changes = 0;

  /** The text of `length` bytes behind a header of one, which stands at `at`. The position is the caller's to set. @throws Malformed */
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

  /** From the text, which is ASCII: its bytes are another thread's to change, and the decoders of a thread share their code. */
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
