/**
 * Caches the short string that a field usually holds, such as a message tag or a node name. The encoded bytes are kept
 * as 32-bit words, so a hit costs one pointer comparison and up to four stores instead of a loop over the characters.
 */

import type { ByteWriter } from '../bytes/byte-writer.ts';
import { type Constants, interned } from '../code-generation.ts';

/** With the one-byte header, this length fills four 32-bit words. */
const LENGTH_MAX = 15;
/** From this length, V8 represents a substring as a slice that keeps the whole original string alive. */
const SLICE_LENGTH_MIN = 13;
/** The cached string stops being updated after this many changes, because caching a varying field does not help. */
const CHANGES_MAX = 8;

export class TextSite {
  private text = '';
  /** The encoded length in bytes, including the header. It is 0 if nothing is cached. */
  private length = 0;
  private word0 = 0;
  private word1 = 0;
  private word2 = 0;
  private word3 = 0;
  private changes = 0;

  /**
   * Source code equivalent to `write` for the cached string. `field`, `at`, `out`, `view` and `limit` must be in scope.
   */
  source(constants: Constants): string {
    const { length } = this;
    const other = 'at = out.string(field, at);';
    if (length === 0 || this.changes === CHANGES_MAX) return other;
    if (!constants.inlinesText) return `at = ${constants.name(this)}.write(out, field, at);`;
    const words = [this.word0, this.word1, this.word2, this.word3].slice(0, Math.ceil(length / 4));
    const stores = words.map((word, index) => `view.setInt32(at + ${4 * index}, ${word});`).join(' ');
    return `if (field === ${JSON.stringify(this.text)} && at + 16 <= limit) { ${stores} at += ${length}; } else ${other}`;
  }

  write(out: ByteWriter, text: string, at: number): number {
    const { length } = this;
    if (text !== this.text || length === 0 || at + 16 > out.limit) return this.writeOther(out, text, at);
    const { view } = out;
    // The last word may extend past the string. Those bytes are overwritten later or lie beyond the frame's end.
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
    // Only an ASCII string outside a bundle has this header.
    if (this.changes < CHANGES_MAX && text.length <= LENGTH_MAX && out.bytes[at] === (0xa0 | text.length))
      this.keep(out, text, at, end);
    return end;
  }

  private keep(out: ByteWriter, text: string, at: number, end: number): void {
    this.changes++;
    this.text = text.length < SLICE_LENGTH_MIN ? text : interned(text);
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
