/**
 * Reads one frame from memory that another thread can write: every word is read once, checked, and only then used.
 * The result stands in the parser's fields, so that a frame costs no allocation but its payload. That is returned: the parser is
 * old, and the collector notes each young object that an old one holds.
 */
import * as frames from './frame.ts';
import type { FrameView } from './frame-view.ts';
import { movedBytes, type OutOfBandReceiver } from './out-of-band.ts';

export class FrameParser {
  type = 0;
  kind = 0;
  target = 0;
  sender = 0;
  correlation = 0;
  deadline = 0;
  extra: unknown = undefined;
  /** What is wrong with the frame. */
  refusal: frames.Refusal | undefined = undefined;
  error: unknown = undefined;
  /** Header and content, wherever the content was. */
  bytes = 0;
  declare private readonly decoder: frames.FrameDecoder;
  declare private readonly outOfBand: OutOfBandReceiver | undefined;
  declare readonly typeMax: number;

  constructor(decoder: frames.FrameDecoder, outOfBand: OutOfBandReceiver | undefined, typeMax: number) {
    this.decoder = decoder;
    this.outOfBand = outOfBand;
    this.typeMax = typeMax;
  }

  /** The payload, where nothing is wrong with the frame. `length` lies within the memory. */
  parse(view: FrameView, offset: number, length: number): unknown {
    const words = view.words;
    const at = offset >> 2;
    this.bytes = length;
    this.correlation = 0;
    this.deadline = 0;
    this.extra = undefined;
    this.refusal = undefined;
    if (length < frames.SHORT_HEADER_BYTES) {
      this.blank();
      return this.refuse('length');
    }
    const word = words[at + 1]!;
    const flags = word >>> 24;
    this.type = word & 0xff;
    this.kind = (word >>> 8) & 0xffff;
    this.target = words[at + 2]! >>> 0;
    this.sender = words[at + 3]! >>> 0;
    if (this.type === frames.TYPE_PADDING || this.type > this.typeMax) return this.refuse('header');
    if ((flags & frames.FLAG_LONG) !== 0) return this.parseLong(view, offset, length, flags);
    const start = offset + frames.SHORT_HEADER_BYTES;
    const end = offset + length;
    if ((flags & (frames.FLAG_EXTRA | frames.FLAG_OUT_OF_BAND)) !== 0) return this.refuse('header');
    if ((flags & frames.FLAG_PAYLOAD) === 0) return start === end ? undefined : this.refuse('header');
    try {
      return this.decoder.decode(view.bytes, start, end);
    } catch (error) {
      return this.refuse('payload', error);
    }
  }

  /** For a short frame that was read without the parser, and has to be refused or offered again. */
  recall(type: number, kind: number, target: number, sender: number, error?: unknown): void {
    this.blank();
    this.type = type;
    this.kind = kind;
    this.target = target;
    this.sender = sender;
    this.error = error;
  }

  /** Lets go of the values. */
  forget(): void {
    this.extra = undefined;
    this.error = undefined;
  }

  /** For a frame whose header says nothing that can be believed. */
  blank(): void {
    this.type = 0;
    this.kind = 0;
    this.target = 0;
    this.sender = 0;
    this.correlation = 0;
    this.deadline = 0;
    this.forget();
  }

  private parseLong(view: FrameView, offset: number, length: number, flags: number): unknown {
    if (length < frames.LONG_HEADER_BYTES) return this.refuse('header');
    const deadline = view.floats[(offset + 16) >> 3]!;
    const payloadBytes = view.words[(offset + 28) >> 2]!;
    const contentBytes = length - frames.LONG_HEADER_BYTES;
    this.correlation = view.words[(offset + 24) >> 2]! >>> 0;
    if (!(deadline >= 0 && deadline < Number.POSITIVE_INFINITY)) return this.refuse('header');
    this.deadline = deadline;
    const hasPayload = (flags & frames.FLAG_PAYLOAD) !== 0;
    const hasExtra = (flags & frames.FLAG_EXTRA) !== 0;
    if (payloadBytes < 0 || payloadBytes > contentBytes || (!hasExtra && payloadBytes !== contentBytes))
      return this.refuse('header');
    const start = offset + frames.LONG_HEADER_BYTES;
    if ((flags & frames.FLAG_OUT_OF_BAND) !== 0) {
      return length === frames.PLACEHOLDER_BYTES
        ? this.takeLarge(view.words, start >> 2, flags)
        : this.refuse('header');
    }
    if (!hasPayload && payloadBytes !== 0) return this.refuse('header');
    try {
      const payload = hasPayload ? this.decoder.decode(view.bytes, start, start + payloadBytes) : undefined;
      if (hasExtra) this.extra = this.decoder.decode(view.bytes, start + payloadBytes, offset + length);
      return payload;
    } catch (error) {
      return this.refuse('payload', error);
    }
  }

  private takeLarge(words: Int32Array, at: number, flags: number): unknown {
    const payloadId = words[at]! >>> 0;
    const payloadBytes = words[at + 1]!;
    const extraId = words[at + 2]! >>> 0;
    const extraBytes = words[at + 3]!;
    const hasPayload = (flags & frames.FLAG_PAYLOAD) !== 0;
    const hasExtra = (flags & frames.FLAG_EXTRA) !== 0;
    let payload: unknown;
    try {
      // Both, before either is refused: what is kept for a survivor is let go by asking for it.
      const payloadPart = hasPayload ? this.outOfBand?.take(payloadId) : undefined;
      const extraPart = hasExtra ? this.outOfBand?.take(extraId) : undefined;
      if (hasPayload) {
        if (payloadPart?.bytes.byteLength !== payloadBytes) return this.refuse('out-of-band');
        this.bytes += payloadBytes + movedBytes(payloadPart.transfers);
        payload = this.decoder.decode(payloadPart.bytes, 0, payloadBytes, payloadPart.transfers);
      }
      if (hasExtra) {
        if (extraPart?.bytes.byteLength !== extraBytes) return this.refuse('out-of-band');
        this.bytes += extraBytes;
        this.extra = this.decoder.decode(extraPart.bytes, 0, extraBytes);
      }
      return payload;
    } catch (error) {
      return this.refuse('payload', error);
    }
  }

  private refuse(refusal: frames.Refusal, error?: unknown): undefined {
    this.refusal = refusal;
    this.error = error;
  }
}
