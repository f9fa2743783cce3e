/**
 * Tracks the frames that a writer sends out of band. Their content is encoded into a `SharedArea` or into separate buffers.
 * It is posted, unless it is a single part in the area. It counts toward a byte limit until the reader frees the placeholder.
 *
 * A redelivering ring also keeps the content until the frame is released, so that it can be posted again to the
 * reader's next incarnation. It is kept in shared memory to avoid another copy. Content that transfers buffers cannot
 * be kept.
 */
import { TroupeError } from '@troupe/protocol';
import type { FrameEncoder } from './frame.ts';
import { detachesAny, movedBytes, type OutOfBandSender } from './out-of-band.ts';
import { SharedArea } from './shared-area.ts';

/** The encoded content of one frame. An `undefined` part stands for the value `undefined`. */
export interface LargeFrame {
  readonly payload: Uint8Array | undefined;
  readonly extra: Uint8Array | undefined;
  readonly transfers: readonly ArrayBuffer[];
}

interface Retained {
  /** The tail position after the placeholder. The part is freed once the head reaches it. */
  readonly position: number;
  readonly id: number;
  readonly byteLength: number;
  readonly bytes: Uint8Array | undefined;
  readonly transfers: readonly ArrayBuffer[];
}

const NO_TRANSFERS: readonly ArrayBuffer[] = [];

export class LargeFrames {
  /**
   * For a redelivering ring, returns the part ids that the spill area refers to, or `undefined` if that is unknown
   * right now.
   */
  readonly #spilledParts: (() => ReadonlySet<number> | undefined) | undefined;
  readonly #bytesMax: number;
  readonly #area: SharedArea;
  readonly #retained: Retained[] = [];
  /**
   * Parts kept for frames in the spill area after the head has passed them. They do not count toward the limit, because
   * their messages are already in mailboxes and only head movement wakes a waiting writer.
   */
  #spilled: readonly Retained[] = [];
  #sender: OutOfBandSender | undefined;
  #byteLength = 0;
  /** The size of the last frame that did not fit, which is retried first. @units bytes */
  #refused = 0;
  #lastId = 0;
  #posted = 0;
  #isAreaShared = false;

  constructor(
    sender: OutOfBandSender | undefined,
    spilledParts: (() => ReadonlySet<number> | undefined) | undefined,
    bytesMax: number,
    areaBytes: number,
  ) {
    this.#sender = sender;
    this.#spilledParts = spilledParts;
    this.#bytesMax = bytesMax;
    this.#area = new SharedArea(areaBytes);
  }

  /** The bytes that the reader has not freed. */
  get byteLength(): number {
    return this.#byteLength;
  }

  get posted(): number {
    return this.#posted;
  }

  /** The id of the last buffer posted. */
  get lastId(): number {
    return this.#lastId;
  }

  /** Ids are unsigned 32-bit integers that wrap around and skip 0. */
  get nextId(): number {
    return this.#lastId === 0xffff_ffff ? 1 : this.#lastId + 1;
  }

  /** Whether the last frame that did not fit still would not. Retrying now would encode it for nothing. */
  get isFull(): boolean {
    return this.#retained.length > 0 && this.#byteLength + Math.max(1, this.#refused) > this.#bytesMax;
  }

  /** Encodes a frame's content. The encoder throws if it exceeds the absolute size limit. */
  encode(encoder: FrameEncoder, payload: unknown, extra: unknown): LargeFrame {
    const bytes = payload === undefined ? undefined : this.#encodePayload(encoder, payload);
    const transfers = encoder.transfers ?? NO_TRANSFERS;
    return { payload: bytes, extra: extra === undefined ? undefined : encoder.encode(extra), transfers };
  }

  /** Returns where the reader finds the frame's content in the shared area, or `undefined` if it must be posted. */
  offsetInArea({ payload, extra, transfers }: LargeFrame): number | undefined {
    const isAlone = extra === undefined && transfers.length === 0 && this.#sender?.shareArea !== undefined;
    return isAlone && payload !== undefined && this.#area.has(payload) ? payload.byteOffset : undefined;
  }

  /**
   * Posts the content. Returns `false` if the byte limit is reached.
   *
   * @throws TROUPE_FRAME_TOO_LARGE, TROUPE_FRAME_TRANSFER_REFUSED
   */
  post(frame: LargeFrame, position: number): boolean {
    const byteLength = (frame.payload?.byteLength ?? 0) + movedBytes(frame.transfers) + (frame.extra?.byteLength ?? 0);
    const sender = this.#sender;
    if (sender === undefined) throw tooLarge(byteLength);
    this.#refused = byteLength;
    if (this.isFull) return false;
    this.#refused = 0;
    if (this.offsetInArea(frame) !== undefined) this.#leaveInArea(sender, frame.payload as Uint8Array, position);
    else if (frame.payload !== undefined) this.#postPart(sender, frame.payload, frame.transfers, position);
    if (frame.extra !== undefined) this.#postPart(sender, frame.extra, NO_TRANSFERS, position);
    this.#posted++;
    return true;
  }

  /** Forgets the parts before `head`, except those that the spill area still refers to. */
  free(head: number): void {
    this.#area.free(head);
    let count = 0;
    for (const item of this.#retained) {
      if (((head - item.position) | 0) < 0) break;
      this.#byteLength -= item.byteLength;
      count++;
    }
    const passed = count > 0 ? this.#retained.splice(0, count).filter(({ bytes }) => bytes !== undefined) : [];
    if (passed.length + this.#spilled.length === 0) return;
    const parts = this.#spilledParts?.();
    this.#spilled = [...this.#spilled, ...passed].filter(({ id }) => parts === undefined || parts.has(id));
  }

  /** Posts the kept parts to the reader's next incarnation, and returns their number. */
  repost(sender: OutOfBandSender): number {
    this.#sender = sender;
    let count = 0;
    for (const { id, bytes, transfers } of [...this.#spilled, ...this.#retained]) {
      if (bytes === undefined) continue;
      sender.post(id, bytes, transfers);
      count++;
    }
    return count;
  }

  #encodePayload(encoder: FrameEncoder, payload: unknown): Uint8Array {
    const isKept = this.#spilledParts !== undefined;
    if (isKept || encoder.encodeToPost === undefined) return encoder.encode(payload);
    return encoder.encodeToPost(payload, this.#area.vacant());
  }

  #leaveInArea(sender: OutOfBandSender, bytes: Uint8Array, position: number): void {
    if (!this.#isAreaShared) sender.shareArea?.(bytes.buffer as SharedArrayBuffer);
    this.#isAreaShared = true;
    this.#area.hold(bytes, position);
    this.#byteLength += bytes.byteLength;
    this.#retained.push({ position, id: 0, byteLength: bytes.byteLength, bytes: undefined, transfers: NO_TRANSFERS });
  }

  #postPart(sender: OutOfBandSender, bytes: Uint8Array, transfers: readonly ArrayBuffer[], position: number): void {
    const id = this.nextId;
    // Measure first, because posting may detach the buffers.
    const byteLength = bytes.byteLength + movedBytes(transfers);
    const kept = this.#spilledParts !== undefined && !detachesAny(transfers) ? inSharedMemory(bytes) : undefined;
    try {
      sender.post(id, kept ?? bytes, transfers);
    } catch (error) {
      throw new TroupeError(
        'TROUPE_FRAME_TRANSFER_REFUSED',
        `Cannot transfer the ${transfers.length} moved ArrayBuffers of a message. Move each buffer only once, and send a copy of memory that belongs to WebAssembly or to the Node.js Buffer pool.`,
        { cause: error },
      );
    }
    this.#lastId = id;
    this.#area.hold(bytes, position);
    this.#byteLength += byteLength;
    this.#retained.push({
      position,
      id,
      byteLength,
      bytes: kept,
      transfers: kept === undefined ? NO_TRANSFERS : transfers,
    });
  }
}

function inSharedMemory(bytes: Uint8Array): Uint8Array {
  const shared = new Uint8Array(new SharedArrayBuffer(bytes.byteLength));
  shared.set(bytes);
  return shared;
}

function tooLarge(byteLength: number): TroupeError {
  return new TroupeError(
    'TROUPE_FRAME_TOO_LARGE',
    `Cannot write a message of ${byteLength} bytes: it exceeds the ring's frame size limit. Give the ring an out-of-band channel.`,
    { data: { byteLength } },
  );
}
