/**
 * The consumer's side of a ring. `drain` offers what is published, in order, to a sink, and publishes head once.
 *
 * Memory that another thread writes is not trusted: each word is read once and checked, lengths and positions are bounded,
 * and whatever the decoder throws is caught. A frame with a plausible length is skipped by it, counted, and reported with
 * its header, so that an ask can be answered. Without a plausible length no boundary can be told, so the rest of what is
 * published is skipped, and the writer's ledger tells how many frames that were. A tail that can't be is ignored until the
 * writer publishes a good one. Nothing throws out of `drain` but the sink.
 *
 * A ring ends with this reader (see `readLedger`); one that redelivers has a `RedeliveringReader`.
 */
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
  REFUSED_FRAMES,
  type RingMemory,
  roomBytes,
  TAIL,
  WANTS_ROOM,
} from './memory.ts';
import { integerOption } from './option.ts';
import type { OutOfBandReceiver } from './out-of-band.ts';

export interface RingReaderOptions {
  /** The writing node's: rung when there is room again for a writer that asked. */
  readonly writerDoorbell: Doorbell;
  readonly outOfBand?: OutOfBandReceiver;
  /** The largest frame type that is known. */
  readonly typeMax?: number;
}

export interface RingReaderCounters {
  /** Frames that the reader has moved past, since the ring was made. */
  readonly consumed: number;
  /** Frames offered and taken or held, by this reader. */
  readonly frames: number;
  readonly refused: Readonly<Record<frames.Refusal, number>>;
  /** Frames, as best can be known, that lay behind an implausible length or in a changed header. */
  readonly skippedFrames: number;
}

/** Where a frame stands that its target had no room for; what it says stays in the parser. Outside the ring, span is 0. */
export interface Parked {
  readonly handle: number;
  readonly position: number;
  readonly span: number;
}

/** A longer frame, above all one out of band, may take what its writer waits for. */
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
  /** A tail of this ring that waits until the one ahead is read so far. */
  private awaited: { readonly tail: number; readonly ahead: number } | undefined;
  private parked: Parked | undefined;
  /** Something is to be offered before the next frame of the ring. */
  protected hasLeftOver = false;
  protected blocked = false;
  protected draining = false;
  protected moved = 0;
  private paddings = 0;
  /** The last drain has not published head. */
  private isLagging = false;
  /** Kept, or the compiler would drop the reads. */
  protected prefetched = 0;
  private badTail: number | undefined;
  /** Frames may have been passed over without being counted. */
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
    this.refusals = this.control[REFUSED_FRAMES]!;
  }

  /** Of the frame being offered: its size, wherever its content was. */
  get offeredBytes(): number {
    return this.parser.bytes;
  }

  /** A sink answered LEAVE, and nobody has called `resume` since. */
  get isBlocked(): boolean {
    return this.blocked;
  }

  /** Whether `drain` would offer something. The re-check before sleep. */
  get isReady(): boolean {
    return !this.blocked && (this.hasLeftOver || this.publishedTail() !== this.read);
  }

  /**
   * Whether it is worth to drain, for those who poll: a plain read, since an atomic one is a call. It may lag, and take a tail
   * that can't be for one, so whoever would sleep asks `isReady`.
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
   * Offers at most `max` frames, and returns how many it moved past, with paddings.
   *
   * @param mayLag the caller drains again soon, or calls `catchUp`: head may stay behind a single short frame until then, whose
   * answer would wait for the atomic store
   */
  drain(max: number, sink: frames.FrameSink, mayLag = false): number {
    if (this.blocked) return 0;
    if (this.draining) throw misused('Expected a sink not to drain the ring that offers it a frame.');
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

  /** Publishes the head that the last drain has left behind, if it has. */
  catchUp(): void {
    if (!this.isLagging) return;
    this.isLagging = false;
    this.free();
  }

  /**
   * For those who poll: fetches the cache lines of the next short frame, so that they come over from the writer's core together with
   * the tail, and not after it. What is read is not looked at.
   */
  prefetch(): void {
    const { words } = this.view;
    const mask = this.size - 1;
    this.prefetched = words[(this.read & mask) >> 2]! | words[((this.read + frames.LONG_HEADER_BYTES) & mask) >> 2]!;
  }

  /**
   * No frame of this ring is offered before what its writer had published earlier in that one, as long as that is not blocked.
   * Whoever drains this one drains that, too.
   */
  stayBehind(ahead: RingReader | undefined): void {
    this.ahead = ahead;
  }

  /** The target of the frame that was left has room: it is offered again first. */
  resume(): void {
    this.blocked = false;
  }

  /** How far it may read. Its own tail is loaded first: what was published ahead before that is then seen, too. */
  private tailBehind(ahead: RingReader | undefined): number {
    const tail = this.publishedTail();
    if (ahead === undefined || !ahead.seemsReady || !ahead.isReady) {
      this.awaited = undefined;
      return tail;
    }
    // Kept until all of it is read: else each drain, however short, would wait for all that the other holds by then.
    if (this.awaited?.tail === this.read) this.awaited = undefined;
    // Not until that one is empty, which under a flood it never is.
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

  /** A frame of a plausible length, which `read` has moved past. */
  protected meet(position: number, span: number, length: number, header: number, sink: frames.FrameSink): void {
    const outcome = this.parser.offer(this.view, position & (this.size - 1), length, header, position, sink);
    this.follow(outcome, position, position, span, sink);
  }

  protected passPadding(_span: number): void {
    this.inDoubt = true;
    // It counts as work done: a writer of nothing else would hold its reader's node in microtasks.
    this.paddings++;
  }

  protected follow(outcome: Outcome, handle: number, position: number, span: number, sink: frames.FrameSink): void {
    if (outcome === frames.LEAVE) return this.park({ handle, position, span });
    this.count(span);
    if (outcome === REFUSED) return this.refuse(sink);
    this.frames++;
    if (outcome === frames.HELD) throw misused('Expected frames to be held only in a ring made to redeliver.');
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
    // A survivor from the spill area was consumed from the ring long ago.
    if (span === 0) return;
    this.consumed = (this.consumed + 1) | 0;
    // Plain and per frame: it lies on a line of the reader's own, and is read when the reader is dead.
    this.control[CONSUMED_FRAMES] = this.consumed;
  }

  /**
   * All up to tail is read: what the ledger has besides lay in frames whose headers were changed, and is gone. Only a refusal
   * or a padding makes it worth a look, since the ledger's line is the writer's, and dear. It counts frames before a tail
   * that is read after it.
   */
  private reconcile(): void {
    const published = Atomics.load(this.control, PUBLISHED_FRAMES);
    if (this.publishedTail() !== this.read) return;
    this.inDoubt = false;
    const missing = (published - this.consumed) | 0;
    // More than the ring can hold is not the writer's word.
    if (missing <= 0 || missing > this.size / frames.SHORT_HEADER_BYTES) return;
    this.skippedFrames += missing;
    this.consumed = published;
    this.control[CONSUMED_FRAMES] = published;
  }

  private refuse(sink: frames.FrameSink): void {
    const refused = this.parser.takeRefused();
    this.inDoubt = true;
    this.refused[refused[0]]++;
    this.missAnnouncements();
    sink.refused(...refused);
  }

  /** No boundary can be told from here to tail. */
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

  /** Later frames may build on what a refused one announced: its writer announces all anew. */
  protected missAnnouncements(): void {
    this.refusals = (this.refusals + 1) | 0;
    this.control[REFUSED_FRAMES] = this.refusals;
  }

  /** The tail, or where it can't be one, what has been read: so nothing is there. */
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

  /** Gives the writer back what nobody needs any more. */
  protected free(): void {
    this.publish(this.parked === undefined ? this.read : this.parked.position);
  }

  /** Publishes head, and then looks whether the writer waits for room: in this order, see doorbell.ts. */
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
