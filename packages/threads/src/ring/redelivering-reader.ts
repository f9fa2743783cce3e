/**
 * The reader of a ring that outlives it. A sink may hold a frame, whose memory then stays until it is released (`holding.ts`). A
 * reader that replaces a dead one calls `recover` first, and what was not released is offered again, before anything newer.
 */
import * as frames from './frame.ts';
import type { Outcome } from './frame-parser.ts';
import { Holding } from './holding.ts';
import { FREED_FRAMES, type RingMemory, SHAPES_LENGTH } from './memory.ts';
import type { OutOfBandReceiver } from './out-of-band.ts';
import { misused, type Parked, RingReader, type RingReaderCounters, type RingReaderOptions } from './reader.ts';
import { ShapeLog } from './shape-log.ts';
import { Spill } from './spill.ts';

const MARKS = frames.READER_FLAGS << 24;

export class RedeliveringReader extends RingReader {
  declare private readonly decoder: frames.FrameDecoder;
  declare private readonly outOfBand: OutOfBandReceiver | undefined;
  declare private readonly shapes: SharedArrayBuffer;
  declare private readonly holding: Holding;
  /** Frames that a dead reader left, in the spill area and in the ring up to a position. */
  private spillSurvivors: number[] = [];
  private survivorsEnd: number | undefined;
  private attemptsOffered = 0;
  /** So much of the log of announcements has been read. */
  private learnt = 0;

  constructor(memory: RingMemory, decoder: frames.FrameDecoder, options: RingReaderOptions) {
    super(memory, decoder, options);
    if (memory.spill === undefined || memory.shapes === undefined)
      throw misused('Expected a ring made with redelivers: true. A ring without it ends with its reader.');
    this.decoder = decoder;
    this.outOfBand = options.outOfBand;
    this.shapes = memory.shapes;
    this.holding = new Holding(this.view, this.size, new Spill(this.control, memory.spill), this.read);
  }

  /** Of the frame being offered: how often handling it was begun by a node that died. */
  get attempts(): number {
    return this.attemptsOffered;
  }

  override get counters(): RingReaderCounters & Pick<Holding, 'spilled' | 'givenUp' | 'strays'> {
    const { spilled, givenUp, strays } = this.holding;
    return { ...super.counters, spilled, givenUp, strays };
  }

  /** Its head never lags: the next reader begins there, and would be offered what this one has taken. */
  override drain(max: number, sink: frames.FrameSink): number {
    return super.drain(max, sink);
  }

  /** Marks a held frame: a handler begins it. After a death `attempts` tells how often that was so. */
  begin(position: number): void {
    this.holding.begin(position);
  }

  /** Takes back `begin`: the frame was put aside, and no handler is at work on it. */
  putAside(position: number): void {
    this.holding.putAside(position);
  }

  /** Whether the ring can have no more room before this frame is released, or moved away. */
  isOldest(position: number): boolean {
    return this.holding.isOldest(position);
  }

  /** Keeps a held frame beside the ring, to make room there. @returns false where nothing more can be kept: it is to be released */
  moveAway(position: number): boolean {
    const isKept = this.holding.moveAway(position);
    if (!this.draining) this.publish(this.holding.head);
    return isKept;
  }

  /** Marks a begun frame: its handler awaits something, and does nothing itself. */
  wait(position: number): void {
    this.holding.wait(position);
  }

  /** Gives up a held frame, once: it is not offered again, and its memory is freed. */
  release(position: number): void {
    this.holding.release(position);
    if (!this.draining) this.free();
  }

  /**
   * Before the first drain of a reader that replaces a dead one.
   *
   * @param blamesWaiting whether frames whose handlers awaited something may have ended it: only then `attempts` counts that
   * @returns how many frames it will offer again
   */
  recover(blamesWaiting = true): number {
    const { holding } = this;
    this.consumed = this.control[FREED_FRAMES]!;
    this.refused.payload += this.learn();
    const parts = new Set<number>();
    this.spillSurvivors = holding.spill.survivors(blamesWaiting, parts);
    this.hasLeftOver = this.spillSurvivors.length > 0;
    const tail = this.publishedTail();
    this.survivorsEnd = tail;
    const inRing = holding.countSurvivors(tail, this.spillSurvivors.at(-1), blamesWaiting, parts);
    // The writer keeps a payload and an extra for each placeholder that it has not seen freed, here or in the spill area.
    const placeholdersMax = Math.floor((this.size + holding.spill.view.bytes.length) / frames.PLACEHOLDER_BYTES);
    this.outOfBand?.expectSurvivors(parts, 2 * placeholdersMax);
    return this.spillSurvivors.length + inRing;
  }

  protected override meet(
    position: number,
    span: number,
    length: number,
    header: number,
    sink: frames.FrameSink,
  ): void {
    const { view, holding } = this;
    const offset = position & (this.size - 1);
    const handle = holding.reads(span, 1);
    // Marks on any other frame are a foreign hand's, and the parser refuses it.
    const isMarked = (header & MARKS) !== 0 && this.isSurvivor(position);
    if (isMarked && ((header >>> 24) & frames.FLAG_RELEASED) !== 0) {
      this.count(span);
      return holding.settle(span, 1);
    }
    this.attemptsOffered = isMarked ? view.attempts(offset) : 0;
    const outcome = this.parser.offer(view, offset, length, isMarked ? header & ~MARKS : header, handle, sink);
    this.follow(outcome, handle, position, span, sink);
  }

  protected override passPadding(span: number): void {
    super.passPadding(span);
    this.holding.reads(span, 0);
    this.holding.settle(span, 0);
  }

  protected override skip(position: number, tail: number, sink: frames.FrameSink): void {
    const bytes = (tail - position) | 0;
    // Head walks over the frames one day, so something must stand there that it can walk over.
    this.view.pad(position, bytes, this.size);
    this.holding.reads(bytes, 0);
    this.holding.settle(bytes, 0);
    super.skip(position, tail, sink);
  }

  protected override follow(
    outcome: Outcome,
    handle: number,
    position: number,
    span: number,
    sink: frames.FrameSink,
  ): void {
    if (outcome === frames.HELD) return super.follow(frames.TAKEN, handle, position, span, sink);
    if (outcome !== frames.LEAVE) this.holding.release(handle);
    else if (span > 0) this.holding.unreads(span);
    super.follow(outcome, handle, position, span, sink);
  }

  protected override offerAgain(parked: Parked, sink: frames.FrameSink): void {
    if (parked.span > 0) this.holding.reads(parked.span, 1);
    super.offerAgain(parked, sink);
  }

  protected override offerLeftOver(max: number, sink: frames.FrameSink): void {
    const { spillSurvivors } = this;
    try {
      super.offerLeftOver(max, sink);
      while (spillSurvivors.length > 0 && !this.blocked && this.moved < max)
        this.offerSpilled(spillSurvivors.shift() as number, sink);
    } finally {
      this.hasLeftOver ||= spillSurvivors.length > 0;
    }
  }

  private offerSpilled(handle: number, sink: frames.FrameSink): void {
    const { spill } = this.holding;
    const offset = spill.offsetOf(handle);
    if (offset === undefined) return;
    const { view } = spill;
    const length = view.words[offset >> 2]! & frames.LENGTH_MASK;
    const header = view.words[(offset >> 2) + 1]! & ~MARKS;
    this.attemptsOffered = view.attempts(offset);
    this.follow(this.parser.offer(view, offset, length, header, handle, sink), handle, 0, 0, sink);
  }

  /** What a refused frame announced stands in the log, too. */
  protected override missAnnouncements(): void {
    if (this.control[SHAPES_LENGTH] !== this.learnt) this.learn();
  }

  /** @returns how much of it could not be read */
  private learn(): number {
    this.learnt = this.control[SHAPES_LENGTH]!;
    return new ShapeLog(this.control, this.shapes).replay(this.decoder);
  }

  private isSurvivor(position: number): boolean {
    const end = this.survivorsEnd;
    if (end === undefined) return false;
    if (((end - position) | 0) > 0) return true;
    this.survivorsEnd = undefined;
    return false;
  }

  protected override free(): void {
    this.holding.relieve();
    this.publish(this.holding.head);
  }

  protected override publish(head: number): void {
    if (head !== this.publishedHead) this.control[FREED_FRAMES] = (this.consumed - this.holding.frames) | 0;
    super.publish(head);
  }
}
