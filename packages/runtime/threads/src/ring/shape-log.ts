/**
 * A log of the encoder's shape announcements, in shared memory beside a redelivering ring.
 *
 * Each shape is announced once, in band, so a replacement reader has missed those in frames before the head. The
 * encoder therefore also appends each announcement to this log before publishing its frame, and a new reader decodes
 * the log first. This works even if the writer has died too. A shape that does not fit in the log is not announced, and
 * its objects are encoded with their keys.
 *
 * Each record is a length followed by that many bytes, aligned to 4. Rewound records are overwritten, possibly while a
 * new reader is reading them. That is safe, because they belong to frames that the reader has yet to read.
 */
import type { AnnouncementLog, FrameDecoder } from './frame.ts';
import { SHAPES_LENGTH } from './memory.ts';

export class ShapeLog implements AnnouncementLog {
  readonly #control: Int32Array;
  readonly #bytes: Uint8Array;
  readonly #words: Int32Array;
  /** The start offset of each record that this writer appended. */
  readonly #starts: number[] = [];
  /** The writer's own copy of the length. It does not trust the shared word, which the reader could overwrite. */
  #length = 0;

  constructor(control: Int32Array, memory: SharedArrayBuffer) {
    this.#control = control;
    this.#bytes = new Uint8Array(memory);
    this.#words = new Int32Array(memory);
    const length = Atomics.load(control, SHAPES_LENGTH);
    this.#length = length >= 0 && length <= memory.byteLength && length % 4 === 0 ? length : memory.byteLength;
  }

  append(record: Uint8Array): boolean {
    const start = this.#length;
    const end = (start + 4 + record.byteLength + 3) & ~3;
    if (end > this.#bytes.byteLength) return false;
    this.#words[start >> 2] = record.byteLength;
    this.#bytes.set(record, start + 4);
    this.#starts.push(start);
    this.#setLength(end);
    return true;
  }

  rewind(mark: number): void {
    const start = this.#starts[mark];
    if (start === undefined) return;
    this.#starts.length = mark;
    this.#setLength(start);
  }

  /** Decodes the log on the reader's side. Skips unreadable records and returns their number. */
  replay(decoder: FrameDecoder): number {
    const length = Atomics.load(this.#control, SHAPES_LENGTH);
    if (length < 0 || length > this.#bytes.byteLength) return 1;
    let refused = 0;
    for (let at = 0; at + 4 <= length;) {
      const byteLength = this.#words[at >> 2]!;
      if (byteLength <= 0 || byteLength > length - at - 4) return refused + 1;
      try {
        decoder.decode(this.#bytes, at + 4, at + 4 + byteLength);
      } catch {
        refused++;
      }
      at = (at + 4 + byteLength + 3) & ~3;
    }
    return refused;
  }

  #setLength(bytes: number): void {
    this.#length = bytes;
    Atomics.store(this.#control, SHAPES_LENGTH, bytes);
  }
}
