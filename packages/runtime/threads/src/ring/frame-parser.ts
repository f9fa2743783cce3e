/**
 * Parses one frame from memory that another thread can write. Every word is read once and validated before use. The
 * fields are passed straight to the sink, and stored only if the frame is left or rejected. A normal in-ring frame
 * therefore allocates nothing but its payload.
 */
import { countReceived } from '../runtime/buffer-collector.ts';
import * as frames from './frame.ts';
import type { FrameView } from './frame-view.ts';
import { freeDecoded, movedBytes, type OutOfBandReceiver } from './out-of-band.ts';

/** The outcome for a malformed frame, which is not offered to the sink. */
export const REFUSED = 3;
export type Outcome = frames.Verdict | typeof REFUSED;

type Left = [type: number, kind: number, target: number, sender: number, number, number, unknown, unknown];
const LEFT_PAYLOAD = 6;
type Refused = Parameters<frames.FrameSink['refused']>;

/** Thrown by the parser itself. Any other exception comes from the decoder. */
class Fault {
  declare readonly reason: frames.Refusal;

  constructor(reason: frames.Refusal) {
    this.reason = reason;
  }
}

/** Smaller frames allocate enough on the heap to cause minor collections. */
const COUNTED_BYTES_MIN = 2_048;

const BAD_HEADER = new Fault('header');
const BAD_PART = new Fault('out-of-band');

export class FrameParser {
  /** The size of the current frame, including its header and any out-of-band content. */
  bytes = 0;
  declare private readonly decoder: frames.FrameDecoder;
  declare private readonly outOfBand: OutOfBandReceiver | undefined;
  declare private readonly typeMax: number;
  /** The bytes of the buffers that have been transferred to this thread and not yet counted. */
  private postedBytes = 0;
  private left: Left | undefined = undefined;
  private refused: Refused | undefined = undefined;

  constructor(decoder: frames.FrameDecoder, outOfBand: OutOfBandReceiver | undefined, typeMax: number) {
    this.decoder = decoder;
    this.outOfBand = outOfBand;
    this.typeMax = typeMax;
  }

  /**
   * The caller has checked that `length` is within the memory. `header` is the frame's second word, minus the reader's
   * marks.
   */
  offer(
    view: FrameView,
    offset: number,
    length: number,
    header: number,
    handle: number,
    sink: frames.FrameSink,
  ): Outcome {
    const flags = header >>> 24;
    if (length < frames.SHORT_HEADER_BYTES || (flags & frames.READER_FLAGS) !== 0) return this.rejectUnreadable(flags);
    const { words } = view;
    const at = offset >> 2;
    const type = header & 0xff;
    const kind = (header >>> 8) & 0xffff;
    const target = words[at + 2]! >>> 0;
    const sender = words[at + 3]! >>> 0;
    const end = offset + length;
    let start = offset + frames.SHORT_HEADER_BYTES;
    let payloadEnd = end;
    let correlation = 0;
    let deadline = 0;
    let payload: unknown;
    let extra: unknown;
    this.bytes = length;
    try {
      if (type === frames.TYPE_PADDING || type > this.typeMax) throw BAD_HEADER;
      if ((flags & frames.FLAG_LONG) !== 0) {
        if (length < frames.LONG_HEADER_BYTES) throw BAD_HEADER;
        start = offset + frames.LONG_HEADER_BYTES;
        deadline = view.floats[(offset + 16) >> 3]!;
        correlation = words[at + 6]! >>> 0;
        const payloadBytes = words[at + 7]!;
        if (!(deadline >= 0 && deadline < Number.POSITIVE_INFINITY)) throw BAD_HEADER;
        if (payloadBytes < 0 || payloadBytes > end - start) throw BAD_HEADER;
        payloadEnd = start + payloadBytes;
        if ((flags & frames.FLAG_EXTRA) === 0 && payloadEnd !== end) throw BAD_HEADER;
      } else if ((flags & (frames.FLAG_EXTRA | frames.FLAG_OUT_OF_BAND)) !== 0) throw BAD_HEADER;
      if ((flags & frames.FLAG_OUT_OF_BAND) !== 0) ({ payload, extra } = this.takeLarge(words, start, end, flags));
      else {
        if ((flags & frames.FLAG_PAYLOAD) !== 0) payload = this.decodePayload(view.bytes, start, payloadEnd, end);
        else if (payloadEnd !== start) throw BAD_HEADER;
        if ((flags & frames.FLAG_EXTRA) !== 0) extra = this.decoder.decode(view.bytes, payloadEnd, end);
      }
    } catch (thrown) {
      this.refused =
        thrown instanceof Fault
          ? [thrown.reason, type, kind, target, sender, correlation, undefined]
          : ['payload', type, kind, target, sender, correlation, thrown];
      return REFUSED;
    }
    if (this.bytes >= COUNTED_BYTES_MIN) this.countExternal();
    const verdict = sink.frame(type, kind, target, sender, correlation, deadline, payload, extra, handle);
    if (verdict === frames.LEAVE) this.left = [type, kind, target, sender, correlation, deadline, payload, extra];
    return verdict;
  }

  /** Offers the frame that the sink left, using the stored values because a frame cannot be decoded twice. */
  offerAgain(handle: number, sink: frames.FrameSink): frames.Verdict {
    const left = this.left as Left;
    if (sink.renew !== undefined) left[LEFT_PAYLOAD] = sink.renew(left[LEFT_PAYLOAD]);
    const verdict = sink.frame(...left, handle);
    if (verdict !== frames.LEAVE) this.left = undefined;
    return verdict;
  }

  /** Returns the arguments for `FrameSink.refused` about the rejected frame. */
  takeRejection(): Refused {
    const refused = this.refused as Refused;
    this.refused = undefined;
    return refused;
  }

  /** Rejects a frame whose header cannot be trusted at all. */
  private rejectUnreadable(flags: number): Outcome {
    this.refused = [(flags & frames.READER_FLAGS) === 0 ? 'length' : 'header', 0, 0, 0, 0, 0, undefined];
    return REFUSED;
  }

  private takeLarge(
    words: Int32Array,
    start: number,
    end: number,
    flags: number,
  ): { payload: unknown; extra: unknown } {
    if (end - start !== frames.PLACEHOLDER_BYTES - frames.LONG_HEADER_BYTES) throw BAD_HEADER;
    const at = start >> 2;
    const payloadId = words[at]! >>> 0;
    const payloadBytes = words[at + 1]!;
    const extraId = words[at + 2]! >>> 0;
    const extraBytes = words[at + 3]!;
    const hasPayload = (flags & frames.FLAG_PAYLOAD) !== 0;
    const hasExtra = (flags & frames.FLAG_EXTRA) !== 0;
    if (hasPayload && !hasExtra && payloadId === 0)
      return { payload: this.decodeInArea(extraId, payloadBytes), extra: undefined };
    // Take both parts before rejecting either, because a part kept for a survivor is freed only by taking it.
    const payloadPart = hasPayload ? this.outOfBand?.take(payloadId) : undefined;
    const extraPart = hasExtra ? this.outOfBand?.take(extraId) : undefined;
    let payload: unknown;
    let extra: unknown;
    if (hasPayload) {
      if (payloadPart?.bytes.byteLength !== payloadBytes) throw BAD_PART;
      this.bytes += payloadBytes + movedBytes(payloadPart.transfers);
      this.postedBytes += movedBytes([payloadPart.bytes.buffer as ArrayBuffer, ...payloadPart.transfers]);
      try {
        payload = this.decoder.decode(payloadPart.bytes, 0, payloadBytes, payloadPart.transfers);
      } catch (thrown) {
        if (extraPart !== undefined) this.readAnnouncements(extraPart.bytes, 0, extraPart.bytes.byteLength);
        throw thrown;
      }
      freeDecoded(payloadPart.bytes);
    }
    if (hasExtra) {
      if (extraPart?.bytes.byteLength !== extraBytes) throw BAD_PART;
      this.bytes += extraBytes;
      extra = this.decoder.decode(extraPart.bytes, 0, extraBytes);
    }
    return { payload, extra };
  }

  private decodeInArea(offset: number, length: number): unknown {
    const area = this.outOfBand?.area?.();
    if (area === undefined || length < 0 || offset + length > area.length) throw BAD_PART;
    this.bytes += length;
    return this.decoder.decode(area, offset, offset + length);
  }

  private countExternal(): void {
    countReceived(this.postedBytes + (this.decoder.externalBytes ?? 0));
    this.postedBytes = this.decoder.externalBytes = 0;
  }

  private decodePayload(bytes: Uint8Array, start: number, payloadEnd: number, end: number): unknown {
    try {
      return this.decoder.decode(bytes, start, payloadEnd);
    } catch (thrown) {
      if (payloadEnd !== end) this.readAnnouncements(bytes, payloadEnd, end);
      throw thrown;
    }
  }

  /** Decodes the extra value of a rejected frame, because the frames that follow may depend on its announcements. */
  private readAnnouncements(bytes: Uint8Array, start: number, end: number): void {
    try {
      this.decoder.decode(bytes, start, end);
    } catch {
      // The frame is reported with the error of its payload.
    }
  }
}
