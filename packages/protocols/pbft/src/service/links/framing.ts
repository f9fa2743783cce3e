/**
 * The frames of a direct link. Each has a header of nine bytes: the length of its body, its kind, and an id that matches
 * a reply to its request. Integers have four bytes, in network order.
 */

/** The kinds of frames. */
export const Kind = {
  /** The first frame of the side that has connected. */
  Hello: 1,
  Welcome: 2,
  Ping: 3,
  /** A PBFT frame from one replica to another. */
  Message: 4,
  /** A PBFT frame from a client, or the PBFT frame that answers it. */
  Request: 5,
  /** JSON: a request for a replica's status, proofs or record, or any other answer. */
  Report: 6,
  /** Text: why a connection or a request was rejected. */
  Failure: 7,
} as const;

export interface LinkFrame {
  readonly kind: number;
  readonly id: number;
  readonly body: Uint8Array;
}

/** The size limit of the body of each kind that the peer may send. */
export type FrameLimits = Readonly<Record<number, number>>;

export const HEADER_BYTES = 9;
export const EMPTY: Buffer = Buffer.alloc(0);

/** Returns the frames as one buffer, for one write. */
export function encodeFrames(frames: readonly LinkFrame[]): Buffer {
  const bytes = Buffer.allocUnsafe(frames.reduce((sum, { body }) => sum + HEADER_BYTES + body.length, 0));
  let at = 0;
  for (const { kind, id, body } of frames) {
    at = bytes.writeUInt32BE(id, bytes.writeUInt8(kind, bytes.writeUInt32BE(body.length, at)));
    bytes.set(body, at);
    at += body.length;
  }
  return bytes;
}

/** Splits a stream into frames. It checks each header before it buffers the body. */
export class FrameParser {
  /** A change applies from the next frame on. */
  limits: FrameLimits;
  readonly #header = Buffer.alloc(HEADER_BYTES);
  /** The frame whose body is being received. */
  #frame: LinkFrame | undefined;
  /** The bytes received of that body, or else of the header. */
  #filled = 0;
  #input = EMPTY;
  #at = 0;

  constructor(limits: FrameLimits) {
    this.limits = limits;
  }

  push(chunk: Buffer): void {
    this.#input = this.#at === this.#input.length ? chunk : Buffer.concat([this.#input.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  /**
   * Returns the next frame, or undefined if it needs more input.
   *
   * @throws RangeError if a header violates the limits. The rest of the stream is then unusable.
   */
  next(): LinkFrame | undefined {
    if (this.#frame === undefined && !this.#fill(this.#header)) return undefined;
    const frame = (this.#frame ??= this.#begin());
    if (!this.#fill(frame.body)) return undefined;
    this.#frame = undefined;
    return frame;
  }

  #begin(): LinkFrame {
    const header = this.#header;
    const length = header.readUInt32BE(0);
    const kind = header.readUInt8(4);
    const limit = this.limits[kind];
    if (limit === undefined) throw new RangeError(`a frame of kind ${kind} is not allowed`);
    if (length > limit) throw new RangeError(`a frame of ${length} bytes exceeds the limit of ${limit}`);
    return { kind, id: header.readUInt32BE(5), body: Buffer.allocUnsafe(length) };
  }

  /** Moves input into `target`, and returns whether that is full. */
  #fill(target: Uint8Array): boolean {
    const copied = this.#input.copy(target, this.#filled, this.#at);
    this.#at += copied;
    this.#filled += copied;
    if (this.#filled < target.length) return false;
    this.#filled = 0;
    return true;
  }
}
