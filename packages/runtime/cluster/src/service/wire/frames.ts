/**
 * Batches of frames. A batch holds the frames that one lane sent in one turn, and is one write to the association.
 *
 * A frame's header is little-endian: type (1 byte), kind (2), target, sender and correlation id (4 each), the
 * milliseconds left until an ask's deadline (float32), and the lengths of the payload and of the extra value (4 each).
 */

import { Decoder, Encoder, type ReferenceHook, type ValueInspector } from '@troupe/codec';
import { remainderOf } from '@troupe/codec/internal';
import { TroupeError } from '@troupe/protocol';
import { malformed } from '../broker/records.ts';

/** The largest message between processes, in bytes. */
const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
/** A batch is sent when it reaches this size, even if the turn continues. */
const BATCH_BYTES = 64 * 1024;
/** The size of a lane's buffer at first, and again after a large message. */
const BUFFER_BYTES = 1_024;
const HEADER_BYTES = 27;

export interface Frame {
  type: number;
  kind: number;
  target: number;
  sender: number;
  correlation: number;
  /** 0 if there is no deadline. */
  timeLeft: number;
  payload: unknown;
  extra: unknown;
  /** The error in place of the payload, if the `decode` function of a class in it has thrown. */
  undecodable?: unknown;
}

/** Returns the `timeLeft` of a frame. It stays above 0 after the deadline, because 0 means that there is none. */
export const timeLeftAt = (now: number, deadline: number): number =>
  deadline === 0 ? 0 : Math.max(0.001, deadline - now);

export interface WriterSetup {
  readonly inspector: ValueInspector;
  readonly references: ReferenceHook;
  /** The name of the payload in error messages. */
  readonly root: string;
  /** Returns a copy of a value in which the buffers that it moves are ordinary buffers. */
  unmove(value: unknown): unknown;
  /** Sends the batches of all lanes. */
  flush(): void;
}

/** Encodes the frames of one lane in one session. */
export class FrameWriter {
  /** The number of frames in the current batch. */
  frames = 0;
  private readonly setup: WriterSetup;
  private readonly encoder: Encoder;
  private bytes = new Uint8Array(BUFFER_BYTES);
  private view = new DataView(this.bytes.buffer);
  private length = 0;

  constructor(setup: WriterSetup) {
    this.setup = setup;
    this.encoder = new Encoder(setup);
    this.encoder.announceFrequentShapes();
  }

  /** Appends a frame to the batch. @returns its size @throws TROUPE_VALUE_REFUSED, and then appends nothing */
  write(frame: Frame): number {
    const end = this.encode(frame);
    const bytes = end - this.length;
    this.length = end;
    this.frames++;
    if (this.length >= BATCH_BYTES) this.setup.flush();
    return bytes;
  }

  /** Checks a frame that is written later, while its sender can still get the error. @throws TROUPE_VALUE_REFUSED */
  validate(frame: Frame): void {
    const { mark } = this.encoder;
    this.encode(frame);
    this.encoder.rewind(mark);
    if (this.frames === 0) this.shrink();
  }

  /** Returns a copy of the batch, and begins the next. */
  take(): Uint8Array {
    this.encoder.assertIdle();
    const batch = Buffer.from(this.bytes.subarray(0, this.length));
    this.length = 0;
    this.frames = 0;
    this.shrink();
    return batch;
  }

  /** Encodes a frame after the batch's last. @returns the position of its end */
  private encode(frame: Frame): number {
    const { encoder } = this;
    encoder.assertIdle();
    const { mark } = encoder;
    try {
      for (;;) {
        const end = this.tryEncode(frame);
        if (end >= 0) return end;
        encoder.rewind(mark);
        if (encoder.transfers.length > 0) frame.payload = this.setup.unmove(frame.payload);
        else if (this.frames > 0 && this.bytes.length >= BATCH_BYTES) this.setup.flush();
        else this.grow();
      }
    } catch (error) {
      encoder.rewind(mark);
      if (this.frames === 0) this.shrink();
      throw error;
    }
  }

  /** @returns the position of the frame's end, or -1 if it does not fit or moves a buffer */
  private tryEncode(frame: Frame): number {
    const { encoder, bytes, view, length: at } = this;
    const start = at + HEADER_BYTES;
    if (start >= bytes.length) return -1;
    const middle = encoder.encodeInto(frame.payload, bytes, start, bytes.length);
    if (middle < 0 || encoder.transfers.length > 0) return -1;
    const end = frame.extra === undefined ? middle : encoder.encodeInto(frame.extra, bytes, middle, bytes.length);
    if (end < 0) return -1;
    view.setUint8(at, frame.type);
    view.setUint16(at + 1, frame.kind, true);
    view.setUint32(at + 3, frame.target, true);
    view.setUint32(at + 7, frame.sender, true);
    view.setUint32(at + 11, frame.correlation, true);
    view.setFloat32(at + 15, frame.timeLeft, true);
    view.setUint32(at + 19, middle - start, true);
    view.setUint32(at + 23, end - middle, true);
    return end;
  }

  private grow(): void {
    if (this.bytes.length >= MESSAGE_BYTES_MAX)
      throw new TroupeError(
        'TROUPE_VALUE_REFUSED',
        `Cannot send ${this.setup.root} to another process: it is larger than ${MESSAGE_BYTES_MAX} bytes. Send it in parts, or as a stream.`,
        { data: { path: this.setup.root, limit: MESSAGE_BYTES_MAX } },
      );
    this.resize(4 * this.bytes.length);
  }

  private shrink(): void {
    if (this.bytes.length > 4 * BATCH_BYTES) this.resize(BUFFER_BYTES);
  }

  private resize(size: number): void {
    const bytes = new Uint8Array(size);
    bytes.set(this.bytes.subarray(0, this.length));
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer);
  }
}

const NOTHING = new Uint8Array(0);

/** Reassembles and decodes the batches of one lane in one session. */
export class FrameReader {
  /** The frame that `next` has read. The object is reused. */
  readonly frame: Frame = {
    type: 0,
    kind: 0,
    target: 0,
    sender: 0,
    correlation: 0,
    timeLeft: 0,
    payload: undefined,
    extra: undefined,
    undecodable: undefined,
  };
  /** The size of that frame. */
  frameBytes = 0;
  private readonly references: ReferenceHook;
  /** Created on first use, because it is large and many links use only one lane. */
  private decoder: Decoder | undefined = undefined;
  private fragments: Uint8Array[] = [];
  private fragmentBytes = 0;
  private bytes: Uint8Array = NOTHING;
  private view: DataView = new DataView(NOTHING.buffer);
  private at = 0;

  constructor(references: ReferenceHook) {
    this.references = references;
  }

  /** Adds a fragment. The previous batch must have been read completely. @throws TROUPE_FRAME_MALFORMED */
  add(fragment: Uint8Array, isLast: boolean): void {
    let bytes = fragment;
    if (!isLast || this.fragments.length > 0) {
      this.fragmentBytes += fragment.length;
      // The second limit stops a peer that sends tiny fragments, each of which takes far more memory than its content.
      if (this.fragmentBytes > MESSAGE_BYTES_MAX || this.fragments.length > MESSAGE_BYTES_MAX / 256)
        throw malformed('batch, above the size limit,');
      this.fragments.push(new Uint8Array(fragment));
      if (!isLast) return;
      bytes = Buffer.concat(this.fragments);
      this.fragments = [];
      this.fragmentBytes = 0;
    }
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.at = 0;
  }

  /** Reads the next frame into `frame`. @returns false at the end of the batch @throws TROUPE_FRAME_MALFORMED */
  next(): boolean {
    const { bytes, view, at, frame } = this;
    if (at === bytes.length) return this.finish();
    const start = at + HEADER_BYTES;
    if (start > bytes.length) throw malformed('frame');
    const middle = start + view.getUint32(at + 19, true);
    const end = middle + view.getUint32(at + 23, true);
    frame.timeLeft = view.getFloat32(at + 15, true);
    if (end > bytes.length || !(frame.timeLeft >= 0)) throw malformed('frame');
    frame.type = view.getUint8(at);
    frame.kind = view.getUint16(at + 1, true);
    frame.target = view.getUint32(at + 3, true);
    frame.sender = view.getUint32(at + 7, true);
    frame.correlation = view.getUint32(at + 11, true);
    const decoder = (this.decoder ??= new Decoder({ references: this.references, untrusted: true }));
    frame.payload = frame.undecodable = undefined;
    try {
      frame.payload = decoder.decode(bytes, start, middle);
    } catch (error) {
      if (remainderOf(error) === undefined) throw error;
      frame.undecodable = error;
    }
    frame.extra = middle === end ? undefined : decoder.decode(bytes, middle, end);
    this.frameBytes = end - at;
    this.at = end;
    return true;
  }

  /** Releases a large batch and its last payload, which an idle lane would otherwise keep. */
  private finish(): false {
    this.frame.payload = this.frame.undecodable = undefined;
    if (this.bytes.length > BATCH_BYTES) this.add(NOTHING, true);
    return false;
  }
}
