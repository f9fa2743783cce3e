/**
 * Encodes the inputs of one module's tasks as a stream, so that they use announced shapes and keys as messages do.
 *
 * Each thread decodes only some of the inputs. The announcements therefore go to a log in shared memory, and a thread reads
 * the log up to the position that an input depends on. When the log is full, inputs are self-contained until the tasks
 * that depend on it have ended. A new stream then reuses the memory, and its positions continue after those of the last.
 */

import type { WorkBytes } from '@troupe/actors';
import { decodeWork, encodeWork, nodeInspector } from '@troupe/actors/internal';
import { type AnnouncementLog, Decoder, Encoder } from '@troupe/codec';

const LOG_BYTES = 256 * 1_024;
/** Each record of the log starts with its length. */
const LENGTH_BYTES = 4;
/** The first record starts here, so that no stream has the position 0. */
const LOG_START = 4;
/** Inputs up to this size share one buffer, because it costs more to give the encoder another than to copy most inputs. */
const BUFFER_BYTES = 256 * 1_024;
const USUAL_INPUT_BYTES = 4_096;
/** Views up to this length are reused, because a new one costs more than encoding such an input. */
const REUSED_VIEW_BYTES = 128;
const NONE: WorkBytes['moved'] = [];

export interface EncodedInput extends WorkBytes {
  /** The position in the log that the input depends on, or 0 if it is self-contained. */
  readonly announced?: number;
}

/** Keeps the shapes that the current input announces, because the encoder may take them back. */
class NewShapes implements AnnouncementLog {
  readonly records: Uint8Array[] = [];
  /** The number of shapes that earlier inputs have announced. */
  logged = 0;

  append(record: Uint8Array): boolean {
    this.records.push(record);
    return true;
  }

  rewind(mark: number): void {
    this.records.length = Math.min(this.records.length, mark - this.logged);
  }
}

export class InputEncoder {
  readonly memory: SharedArrayBuffer = new SharedArrayBuffer(LOG_BYTES);
  private readonly inspector = nodeInspector();
  private readonly log = Buffer.from(this.memory);
  private readonly buffer = new Uint8Array(BUFFER_BYTES);
  private readonly views = Array.from({ length: REUSED_VIEW_BYTES }, (_, length) => this.buffer.subarray(0, length));
  /** A getter of an input may submit another task. */
  private isEncoding = false;
  private shapes = new NewShapes();
  private encoder = this.newEncoder();
  /** The position at which the current stream's log begins. */
  private base = 0;
  private length = LOG_START;
  private isFull = false;
  /** The inputs that depend on the log, and that a thread may still decode. */
  private dependents = 0;

  /** The result may be borrowed. Pass its position to `release` when its task has ended. @throws TROUPE_VALUE_REFUSED */
  encode(value: unknown): EncodedInput {
    if (this.isFull && this.dependents === 0) this.restart();
    let input: EncodedInput | undefined;
    if (!this.isFull && !this.isEncoding) {
      this.isEncoding = true;
      try {
        input = this.encodeInStream(value);
      } finally {
        this.isEncoding = false;
      }
    }
    if (input === undefined) return encodeWork(value, 'input', this.inspector);
    this.dependents++;
    return input;
  }

  release(announced: number): void {
    if (announced !== 0) this.dependents--;
  }

  /** Returns undefined if the value must be encoded on its own. */
  private encodeInStream(value: unknown): EncodedInput | undefined {
    const { encoder, shapes, buffer } = this;
    const end =
      typeof value === 'string' ? this.encodeText(value) : encoder.encodeUsual(value, buffer, 0, USUAL_INPUT_BYTES);
    if (end >= 0) return this.inputOf(this.views[end] ?? buffer.subarray(0, end), NONE, true);
    if (!this.logKeys()) return undefined;
    const { mark } = encoder;
    const bytes = encoder.encodeToPost(value, buffer);
    // A value that took two attempts may have announced keys, which only its own thread would see.
    if (encoder.mark !== mark + shapes.records.length || !this.append(shapes.records)) return void encoder.rewind(mark);
    shapes.logged += shapes.records.length;
    shapes.records.length = 0;
    const moved = encoder.transfers.length > 0 ? encoder.takeTransfers() : NONE;
    return this.inputOf(bytes, moved, bytes.buffer === buffer.buffer);
  }

  /** @returns the end of the frame, or -1 if the string does not fit or keys are due */
  private encodeText(text: string): number {
    const { encoder } = this;
    const { mark } = encoder;
    const end = encoder.encodeInto(text, this.buffer, 0, BUFFER_BYTES);
    if (encoder.mark === mark) return end;
    encoder.rewind(mark);
    return -1;
  }

  private inputOf(bytes: Uint8Array, moved: WorkBytes['moved'], isBorrowed: boolean): EncodedInput {
    return { bytes, moved, isBorrowed, announced: this.base + this.length };
  }

  /** Logs the keys that are due, in frames that have no value. @returns false if the log is full */
  private logKeys(): boolean {
    const { encoder, buffer } = this;
    for (;;) {
      const { mark } = encoder;
      const end = encoder.encodeInto(null, buffer, 0, BUFFER_BYTES);
      if (encoder.mark === mark) return end >= 0;
      if (end < 0 || !this.append([buffer.subarray(0, end)])) return false;
    }
  }

  private append(records: readonly Uint8Array[]): boolean {
    for (const record of records) {
      this.isFull = this.length + LENGTH_BYTES + record.length > LOG_BYTES;
      if (this.isFull) return false;
      this.log.set(record, this.log.writeUInt32LE(record.length, this.length));
      this.length += LENGTH_BYTES + record.length;
    }
    return true;
  }

  private restart(): void {
    this.shapes = new NewShapes();
    this.encoder = this.newEncoder();
    this.base += LOG_BYTES;
    this.length = LOG_START;
    this.isFull = false;
  }

  private newEncoder(): Encoder {
    const encoder = new Encoder({ inspector: this.inspector, root: 'input' });
    encoder.stayInProcess();
    encoder.announceKeys();
    encoder.logTo(this.shapes);
    return encoder;
  }
}

export class InputDecoder {
  private readonly log: Buffer;
  private decoder = new Decoder();
  private base = 0;
  private length = LOG_START;

  constructor(memory: SharedArrayBuffer) {
    this.log = Buffer.from(memory);
  }

  /** Decodes the first `length` bytes. Inputs may be skipped, but must otherwise come in the order of their encoding. */
  decode(bytes: Uint8Array, length: number, moved: WorkBytes['moved'] | undefined, announced: number): unknown {
    if (announced === 0) return decodeWork({ bytes: bytes.subarray(0, length), moved: moved ?? NONE });
    if (announced !== this.base + this.length) this.readLog(announced);
    return this.decoder.decode(bytes, 0, length, moved);
  }

  private readLog(announced: number): void {
    if (announced > this.base + LOG_BYTES) {
      this.decoder = new Decoder();
      this.base = LOG_BYTES * Math.floor((announced - 1) / LOG_BYTES);
      this.length = LOG_START;
    }
    while (this.base + this.length < announced) {
      const start = this.length + LENGTH_BYTES;
      this.length = start + this.log.readUInt32LE(this.length);
      this.decoder.decode(this.log, start, this.length);
    }
  }
}
