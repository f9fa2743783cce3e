/**
 * The consumer's side of a ring. `drain` offers the published frames to a sink in order, then publishes the head once.
 *
 * Shared memory is not trusted. Each word is read once and validated, lengths and positions are bounded, and decoder
 * errors are caught. Only the sink's errors propagate from `drain`.
 * - A malformed frame with a plausible length is skipped, counted, and reported with its header so that an ask can be
 * answered.
 * - An implausible length hides the next frame boundary, so all published frames are skipped. The writer's count shows
 * how many.
 * - An invalid tail is ignored until the writer publishes a valid one.
 *
 * A plain ring dies with its reader (see `readLedger`). A redelivering ring uses `RedeliveringReader`.
 */
import { remainderOf } from '@troupe/codec/internal';
import { TroupeError } from '@troupe/protocol';
import type { Doorbell } from './doorbell.ts';
import * as frames from './frame.ts';
import { FrameParser, type Outcome, REFUSED } from './frame-parser.ts';
import { FrameView } from './frame-view.ts';
import {
  assertRingMemory,
  CONSUMED_FRAMES,
  HEAD,
  PUBLISHED_FRAMES,
  REJECTED_FRAMES,
  type RingMemory,
  roomBytes,
  TAIL,
  WANTS_ROOM,
} from './memory.ts';
import { integerOption } from './option.ts';
import type { OutOfBandReceiver } from './out-of-band.ts';

export interface RingReaderOptions {
  /** The writing node's doorbell, rung when a waiting writer has capacity again. */
  readonly writerDoorbell: Doorbell;
  readonly outOfBand?: OutOfBandReceiver;
  /** The highest valid frame type. */
  readonly typeMax?: number;
}

export interface RingReaderCounters {
  /** The frames consumed since the ring was created. */
  readonly consumed: number;
  /** The frames that this reader's sink has taken or held. */
  readonly frames: number;
  readonly refused: Readonly<Record<frames.Refusal, number>>;
  /** An estimate of the frames skipped because of an implausible length or a corrupted header. */
  readonly skippedFrames: number;
}

/**
 * The location of a frame whose target was full. The parser keeps its values. `span` is 0 for a frame in the spill
 * area.
 */
export interface Parked {
  readonly handle: number;
  readonly position: number;
  readonly span: number;
}

/** The head is published immediately after a larger frame, because the writer may be waiting for its space. */
const LAG_BYTES_MAX = 512;

export class RingReader {
  declare protected readonly parser: FrameParser;
  declare private readonly writerDoorbell: Doorbell;
  declare protected readonly control: Int32Array;
  declare protected readonly view: FrameView;
  declare protected readonly size: number;
  declare protected read: number;
  declare protected publishedHead: number;
  private ahead: RingReader | undefined;
  /** A tail of this ring that becomes readable once the ring ahead has been read up to `ahead`. */
  private awaited: { readonly tail: number; readonly ahead: number } | undefined;
  private parked: Parked | undefined;
  /** Whether a parked or spilled frame must be offered before the next frame in the ring. */
  protected hasLeftOver = false;
  protected blocked = false;
  protected draining = false;
  protected moved = 0;
  private paddings = 0;
  /** Whether the last drain deferred publishing the head. */
  private isLagging = false;
  /** Stores the prefetched words so that the compiler does not remove the reads. */
  protected prefetched = 0;
  private badTail: number | undefined;
  /** Whether frames may have been skipped without being counted. */
  private inDoubt = false;
  declare protected consumed: number;
  private frames = 0;
  private skippedFrames = 0;
  declare private refusals: number;
  protected readonly refused: Record<frames.Refusal, number> = {
    length: 0,
    header: 0,
    payload: 0,
    'out-of-band': 0,
    tail: 0,
  };

  constructor(memory: RingMemory, decoder: frames.FrameDecoder, options: RingReaderOptions) {
    assertRingMemory(memory);
    const typeMax = integerOption('typeMax', options.typeMax ?? frames.TYPE_MAX, 1, frames.TYPE_MAX);
    this.parser = new FrameParser(decoder, options.outOfBand, typeMax);
    this.writerDoorbell = options.writerDoorbell;
    this.control = new Int32Array(memory.control);
    this.view = new FrameView(memory.data);
    this.size = memory.data.byteLength;
    this.read = Atomics.load(this.control, HEAD);
    this.publishedHead = this.read;
    this.consumed = this.control[CONSUMED_FRAMES]!;
    this.refusals = this.control[REJECTED_FRAMES]!;
  }

  /** The size of the frame being offered, including any out-of-band content. */
  get offeredBytes(): number {
    return this.parser.bytes;
  }

  /** Whether the sink answered LEAVE and `resume` has not been called since. */
  get isBlocked(): boolean {
    return this.blocked;
  }

  /** Whether `drain` would offer a frame. Used for the re-check before sleeping. */
  get isReady(): boolean {
    return !this.blocked && (this.hasLeftOver || this.publishedTail() !== this.read);
  }

  /**
   * A cheaper `isReady` for polling, using a non-atomic read. It may be stale or accept an invalid tail, so use
   * `isReady` before sleeping.
   */
  get seemsReady(): boolean {
    return (this.control[TAIL] !== this.read || this.hasLeftOver) && !this.blocked;
  }

  get counters(): RingReaderCounters {
    return {
      consumed: this.consumed,
      frames: this.frames,
      refused: { ...this.refused },
      skippedFrames: this.skippedFrames,
    };
  }

  /**
   * Offers up to `max` frames, and returns the number consumed, including padding.
   *
   * @param mayLag Whether the caller will drain again or call `catchUp` soon. If so, the head is not published after a
   * single short frame, so that its reply is not delayed by the atomic store.
   */
  drain(max: number, sink: frames.FrameSink, mayLag = false): number {
    if (this.blocked) return 0;
    if (this.draining) throw misused('Cannot drain a ring from within its own sink.');
    this.draining = true;
    this.moved = 0;
    this.paddings = 0;
    const lagged = this.isLagging;
    try {
      if (this.hasLeftOver) this.offerLeftOver(max, sink);
      const tail = this.tailBehind(this.ahead);
      while (this.read !== tail && !this.blocked && this.moved < max) this.next(tail, sink);
      if (this.inDoubt && this.read === tail && this.parked === undefined) this.reconcile();
    } finally {
      this.draining = false;
      this.isLagging = mayLag && this.moved === 1 && this.parser.bytes <= LAG_BYTES_MAX && !lagged;
      if (!this.isLagging) this.free();
    }
    return this.moved + this.paddings;
  }

  /** Publishes the head if the last drain deferred it. */
  catchUp(): void {
    if (!this.isLagging) return;
    this.isLagging = false;
    this.free();
  }

  /**
   * Prefetches the cache lines of the next short frame while polling, so that they arrive from the writer's CPU core
   * together with the tail. The values are not used.
   */
  prefetch(): void {
    const { words } = this.view;
    const mask = this.size - 1;
    this.prefetched = words[(this.read & mask) >> 2]! | words[((this.read + frames.LONG_HEADER_BYTES) & mask) >> 2]!;
  }

  /**
   * Orders this ring behind another from the same writer. A frame here is offered only after all frames published
   * earlier in `ahead`, unless `ahead` is blocked. The caller must drain both rings.
   */
  stayBehind(ahead: RingReader | undefined): void {
    this.ahead = ahead;
  }

  /** Unblocks the ring. The parked frame is offered first. */
  resume(): void {
    this.blocked = false;
  }

  /**
   * Returns how far this ring may be read. Its own tail is loaded first, so all earlier frames in `ahead` are then
   * visible.
   */
  private tailBehind(ahead: RingReader | undefined): number {
    const tail = this.publishedTail();
    if (ahead === undefined || !ahead.seemsReady || !ahead.isReady) {
      this.awaited = undefined;
      return tail;
    }
    // Keep the snapshot until it is fully read. Otherwise every drain would wait for the latest frames in the other
    // ring.
    if (this.awaited?.tail === this.read) this.awaited = undefined;
    // Wait for a snapshot of the other tail, not for an empty ring, which never happens under load.
    const awaited = (this.awaited ??= { tail, ahead: ahead.publishedTail() });
    return ((awaited.ahead - ahead.read) | 0) > 0 ? this.read : awaited.tail;
  }

  private next(tail: number, sink: frames.FrameSink): void {
    const { size, read: position } = this;
    const { words } = this.view;
    const offset = position & (size - 1);
    const word = words[offset >> 2]!;
    const length = word & frames.LENGTH_MASK;
    const span = (length + 7) & ~7;
    if (word >>> 24 !== frames.MAGIC || span === 0 || span > ((tail - position) | 0) || span > size - offset)
      return this.skip(position, tail, sink);
    this.read = (position + span) | 0;
    const header = words[(offset >> 2) + 1]!;
    if ((header & 0xff) === frames.TYPE_PADDING) this.passPadding(span);
    else this.meet(position, span, length, header, sink);
  }

  /** Handles a frame with a plausible length. `read` has already moved past it. */
  protected meet(position: number, span: number, length: number, header: number, sink: frames.FrameSink): void {
    const outcome = this.parser.offer(this.view, position & (this.size - 1), length, header, position, sink);
    this.follow(outcome, position, position, span, sink);
  }

  protected passPadding(_span: number): void {
    this.inDoubt = true;
    // Count padding as work, or a writer of nothing but padding could keep this node spinning in microtasks.
    this.paddings++;
  }

  protected follow(outcome: Outcome, handle: number, position: number, span: number, sink: frames.FrameSink): void {
    if (outcome === frames.LEAVE) return this.park({ handle, position, span });
    this.count(span);
    if (outcome === REFUSED) return this.reject(sink);
    this.frames++;
    if (outcome === frames.HELD) throw misused('Cannot hold a frame in a ring without redelivery.');
  }

  private park(parked: Parked): void {
    this.parked = parked;
    this.hasLeftOver = true;
    this.blocked = true;
  }

  protected offerLeftOver(_max: number, sink: frames.FrameSink): void {
    const { parked } = this;
    this.parked = undefined;
    this.hasLeftOver = false;
    if (parked !== undefined) this.offerAgain(parked, sink);
  }

  protected offerAgain({ handle, position, span }: Parked, sink: frames.FrameSink): void {
    this.follow(this.parser.offerAgain(handle, sink), handle, position, span, sink);
  }

  protected count(span: number): void {
    this.moved++;
    // A survivor from the spill area was already counted when it left the ring.
    if (span === 0) return;
    this.consumed = (this.consumed + 1) | 0;
    // A plain store per frame is cheap because the cache line is the reader's own. The count must be exact if the
    // reader dies.
    this.control[CONSUMED_FRAMES] = this.consumed;
  }

  /**
   * Called after reading up to the tail. Any extra frames in the writer's count were hidden by corrupted headers, and
   * are lost. This runs only after a rejection or padding, because reading the writer's cache line is expensive. The
   * count is loaded before the tail, so it covers no later frames.
   */
  private reconcile(): void {
    const published = Atomics.load(this.control, PUBLISHED_FRAMES);
    if (this.publishedTail() !== this.read) return;
    this.inDoubt = false;
    const missing = (published - this.consumed) | 0;
    // A count above the ring's capacity is corrupt.
    if (missing <= 0 || missing > this.size / frames.SHORT_HEADER_BYTES) return;
    this.skippedFrames += missing;
    this.consumed = published;
    this.control[CONSUMED_FRAMES] = published;
  }

  private reject(sink: frames.FrameSink): void {
    const refused = this.parser.takeRejection();
    this.inDoubt = true;
    this.refused[refused[0]]++;
    if (remainderOf(refused[6]) === undefined) this.missAnnouncements();
    sink.refused(...refused);
  }

  /** Skips to the tail, because the next frame boundary is unknown. */
  protected skip(position: number, tail: number, sink: frames.FrameSink): void {
    const bytes = (tail - position) | 0;
    const published = (this.control[PUBLISHED_FRAMES]! - this.consumed) | 0;
    const lost = Math.max(1, Math.min(published, Math.floor(bytes / frames.SHORT_HEADER_BYTES)));
    this.read = tail;
    this.inDoubt = true;
    this.refused.length++;
    this.skippedFrames += lost;
    this.consumed = (this.consumed + lost - 1) | 0;
    this.count(bytes);
    this.missAnnouncements();
    sink.refused('length', 0, 0, 0, 0, 0, undefined);
  }

  /** Makes the writer announce all shapes again, because later frames may depend on those in a rejected frame. */
  protected missAnnouncements(): void {
    this.refusals = (this.refusals + 1) | 0;
    this.control[REJECTED_FRAMES] = this.refusals;
  }

  /** Returns the tail. If it is invalid, returns the read position so that the ring appears empty. */
  protected publishedTail(): number {
    const tail = Atomics.load(this.control, TAIL);
    const available = (tail - this.read) | 0;
    if (available >= 0 && ((tail - this.publishedHead) | 0) <= this.size && (tail & 7) === 0) return tail;
    if (tail !== this.badTail) {
      this.badTail = tail;
      this.refused.tail++;
    }
    return this.read;
  }

  /** Returns consumed space to the writer. */
  protected free(): void {
    this.publish(this.parked === undefined ? this.read : this.parked.position);
  }

  /** Publishes the head, then checks for a waiting writer. The order matters (see doorbell.ts). */
  protected publish(head: number): void {
    if (head === this.publishedHead) return;
    this.publishedHead = head;
    Atomics.store(this.control, HEAD, head);
    if (Atomics.load(this.control, WANTS_ROOM) !== 1) return;
    const used = (Atomics.load(this.control, TAIL) - head) | 0;
    if (used > this.size - roomBytes(this.size)) return;
    if (Atomics.compareExchange(this.control, WANTS_ROOM, 1, 0) === 1) this.writerDoorbell.ring();
  }
}

export const misused = (message: string): Error => new TroupeError('TROUPE_RING_MISUSED', message);
