/**
 * The layout of a frame in a ring. It starts at a multiple of 8 with a header of int32 words, followed by the encoded
 * payload and an optional encoded extra value.
 *
 *   short (16 bytes)  magic(8) length(24) | type(8) kind(16) flags(8) | target | sender
 *   long  (32 bytes)  short, then deadline (float64, ms) | correlation | bytes of the payload
 *
 * A frame with no correlation, deadline or extra value, such as a plain tell, uses the short header. `length` covers
 * the header and content, but not the padding to the next multiple of 8. An `undefined` payload takes no bytes. Type 0
 * is padding up to the end of the buffer.
 *
 * An out-of-band frame has a long header and four words of content: the id and size of the payload and of the extra
 * value. A payload with the id 0 lies in the writer's `SharedArea`, at the offset in the third word.
 *
 * The flag bits from ATTEMPT_UNIT upward belong to a redelivering reader, which uses them to mark a frame as
 * begun, awaiting or released.
 */

export const MAGIC = 0xa7;
export const LENGTH_MASK = 0xff_ffff;
export const SHORT_HEADER_BYTES = 16;
export const LONG_HEADER_BYTES = 32;
export const PLACEHOLDER_BYTES = LONG_HEADER_BYTES + 16;
export const PADDING_BYTES_MIN = 8;
export const FRAME_BYTES_MAX = LENGTH_MASK & ~7;

export const TYPE_PADDING = 0;
export const TYPE_MAX = 0xff;
export const KIND_MAX = 0xffff;

export const FLAG_LONG = 1;
export const FLAG_PAYLOAD = 2;
export const FLAG_EXTRA = 4;
export const FLAG_OUT_OF_BAND = 8;
export const ATTEMPT_UNIT = 16;
export const ATTEMPT_MASK = 48;
export const ATTEMPTS_RECORDED_MAX = 3;
export const FLAG_RELEASED = 64;
export const FLAG_WAITS = 128;
export const READER_FLAGS = ATTEMPT_MASK | FLAG_RELEASED | FLAG_WAITS;

/** The results of `RingWriter.write`. */
export const FULL = 0;
export const SENT = 1;
export type WriteResult = typeof FULL | typeof SENT;

/** A sink's verdict that it has taken the frame. */
export const TAKEN = 0;
/** The target is full. The reader stops until `resume()`, then offers the same frame again. */
export const LEAVE = 1;
/**
 * The sink has taken the frame, but its memory is kept until `release(position)`. Only valid in a redelivering ring.
 */
export const HELD = 2;
export type Verdict = typeof TAKEN | typeof LEAVE | typeof HELD;

/** The reasons for which a reader rejects a frame. */
export const REFUSALS = ['length', 'header', 'payload', 'out-of-band', 'tail'] as const;
export type Refusal = (typeof REFUSALS)[number];

export interface FrameSink {
  frame(
    type: number,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    deadline: number,
    payload: unknown,
    extra: unknown,
    position: number,
  ): Verdict;
  /** Returns the payload with which a frame that was left is offered again. By default, it is the same. */
  renew?(payload: unknown): unknown;
  /**
   * Called for a malformed frame, which has been counted and dropped. The header fields are as found in memory, or 0 if
   * unreadable. `correlation` allows an ask to be answered with the error.
   */
  refused(
    reason: Refusal,
    type: number,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    error: unknown,
  ): void;
}

/** Stores shape announcements that must outlive the decoder. */
export interface AnnouncementLog {
  /**
   * Appends an encoded value that makes the same announcement. Returns `false` if the log is full, and then nothing is
   * announced.
   */
  append(record: Uint8Array): boolean;
  /** Removes the announcements made since `mark`. */
  rewind(mark: number): void;
}

/**
 * The encoder that a ring needs. It may announce object shapes in band, and the decoder learns them by decoding frames
 * in order. The optional members are for encoders that announce shapes or transfer buffers.
 */
export interface FrameEncoder {
  /** Returns the end offset, or -1 without any lasting effect if the value does not fit below `limit`. */
  encodeInto(value: unknown, target: Uint8Array, position: number, limit: number): number;
  /**
   * The fast path of `encodeInto`, for values that announce and transfer nothing. Returns -1 otherwise. Never throws.
   */
  encodeUsual?(value: unknown, target: Uint8Array, position: number, limit: number): number;
  /** Like `encodeInto`, for an extra value that has only numbers and arrays. Returns `undefined` for any other array. */
  encodeNestedNumbers?(
    numbers: readonly unknown[],
    target: Uint8Array,
    position: number,
    limit: number,
  ): number | undefined;
  /** Encodes into a new buffer, as part of the same stream of announcements. */
  encode(value: unknown): Uint8Array;
  /**
   * Like `encode`, for a payload that is posted only once. It may add copies of large binaries to `transfers`, and may
   * return a view of the start of `target`.
   */
  encodeToPost?(value: unknown, target: Uint8Array): Uint8Array;
  /** Empties `transfers`, so that their shared memory can be freed. */
  dropTransfers?(): void;
  /** The number of announcements so far. Shape numbers are reused only after `rewind`. */
  readonly mark?: number;
  /** Forgets the announcements made since `mark`, because their frames were not sent. */
  rewind?(mark: number): void;
  /**
   * Announces all shapes again after the reader rejected a frame. They get new numbers, as frames in flight use the old
   * ones.
   */
  announceAnew?(): void;
  /** Called before the first frame. From then on, `transfers` may include shared memory. */
  stayInProcess?(): void;
  /** Called before the first frame of a ring whose reader is never replaced. */
  announceKeys?(): void;
  /** Called before the first frame. From then on, a shape is announced only if it fits in the log. */
  logTo?(log: AnnouncementLog): void;
  /**
   * Throws if an encoding is in progress, as when a getter sends a message and would overwrite the frame being written.
   */
  assertIdle?(): void;
  /** The buffers that the last encoding transferred rather than copied. Only a payload may transfer buffers. */
  readonly transfers?: readonly ArrayBuffer[];
}

export interface FrameDecoder {
  /** Throws on malformed input. The result never shares memory with `source`. */
  decode(source: Uint8Array, start: number, end: number, transfers?: readonly ArrayBuffer[]): unknown;
  /** Counts the bytes of decoded values that lie outside the heap. The reader resets it. */
  externalBytes?: number;
}
