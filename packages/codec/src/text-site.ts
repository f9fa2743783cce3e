/**
 * A place where the same short text usually stands: the tag of a message, the name of a node. Its bytes are kept as words, so
 * that writing it again takes a comparison of pointers and up to four stores, instead of a look at each character.
 */

import type { ByteWriter } from './byte-writer.ts';

/** With their one byte of header these fill four words. */
const LENGTH_MAX = 15;
/** From this length on V8 makes a part of a text as a view of the whole, which is held with it. */
const SLICE_LENGTH_MIN = 13;
/** A place whose text keeps changing gains nothing: after so many changes it keeps the text that it has. */
const CHANGES_MAX = 8;

export class TextSite {
  private text = '';
  /** Of the text with its header, in bytes; 0 where none is kept. */
  private length = 0;
  private word0 = 0;
  private word1 = 0;
  private word2 = 0;
  private word3 = 0;
  private changes = 0;

  /** Source that does what `write` does, but learns no more: for `field` and `at`, where there are `out`, `view` and `limit`. */
  get source(): string {
    const { length } = this;
    const other = 'at = out.string(field, at);';
    if (length === 0 || this.changes === CHANGES_MAX) return other;
    const words = [this.word0, this.word1, this.word2, this.word3].slice(0, Math.ceil(length / 4));
    const stores = words.map((word, index) => `view.setInt32(at + ${4 * index}, ${word});`).join(' ');
    return `if (field === ${JSON.stringify(this.text)} && at + 16 <= limit) { ${stores} at += ${length}; } else ${other}`;
  }

  write(out: ByteWriter, text: string, at: number): number {
    const { length } = this;
    if (text !== this.text || length === 0 || at + 16 > out.limit) return this.writeOther(out, text, at);
    const { view } = out;
    // The last word may reach beyond the text: what it writes there is written over, or lies after the frame's end.
    view.setInt32(at, this.word0);
    if (length > 4) {
      view.setInt32(at + 4, this.word1);
      if (length > 8) {
        view.setInt32(at + 8, this.word2);
        view.setInt32(at + 12, this.word3);
      }
    }
    return at + length;
  }

  private writeOther(out: ByteWriter, text: string, at: number): number {
    const end = out.string(text, at);
    if (this.changes < CHANGES_MAX && end - at === text.length + 1 && text.length <= LENGTH_MAX)
      this.keep(out, text, at, end);
    return end;
  }

  private keep(out: ByteWriter, text: string, at: number, end: number): void {
    this.changes++;
    this.text = text.length < SLICE_LENGTH_MIN ? text : nameOf(text);
    this.length = end - at;
    const bytes = new Uint8Array(16);
    bytes.set(out.bytes.subarray(at, end));
    const view = new DataView(bytes.buffer);
    this.word0 = view.getInt32(0);
    this.word1 = view.getInt32(4);
    this.word2 = view.getInt32(8);
    this.word3 = view.getInt32(12);
  }
}

/** The same text, as the engine keeps it once for all names: it is part of no other, and where `text` is a literal, it is that. */
function nameOf(text: string): string {
  return Object.keys({ [text]: 0 })[0] as string;
}
