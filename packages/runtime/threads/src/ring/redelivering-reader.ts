/**
 * The reader of a ring that survives a crash. A sink may hold a frame, which keeps its memory until it is released (see
 * `holding.ts`). A replacement reader calls `recover`, then offers the unreleased frames again before any newer ones.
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
  /** The frames that a dead reader left in the spill area. Those in the ring end at `survivorsEnd`. */
  private spillSurvivors: number[] = [];
  private survivorsEnd: number | undefined;
  private attemptsOffered = 0;
  /** The number of bytes of the shape log read so far. */
  private learnt = 0;

  constructor(memory: RingMemory, decoder: frames.FrameDecoder, options: RingReaderOptions) {
    super(memory, decoder, options);
    if (memory.spill === undefined || memory.shapes === undefined)
      throw misused('A RedeliveringReader needs a ring created with redelivers: true.');
    this.decoder = decoder;
    this.outOfBand = options.outOfBand;
    this.shapes = memory.shapes;
    this.holding = new Holding(this.view, this.size, new Spill(this.control, memory.spill), this.read);
  }

  /** How many earlier incarnations began handling the current frame and then died. */
  get attempts(): number {
    return this.attemptsOffered;
  }

  override get counters(): RingReaderCounters & Pick<Holding, 'spilled' | 'givenUp' | 'strays'> {
    const { spilled, givenUp, strays } = this.holding;
    return { ...super.counters, spilled, givenUp, strays };
  }

  /** Never defers publishing the head. The next reader starts there, and would get the taken frames again. */
  override drain(max: number, sink: frames.FrameSink): number {
    return super.drain(max, sink);
  }

  /** Marks that a handler has begun a held frame. After a crash, this counts toward `attempts`. */
  begin(position: number): void {
    this.holding.begin(position);
  }

  /** Undoes `begin` for a frame that was stashed. */
  putAside(position: number): void {
    this.holding.putAside(position);
  }

  /** Returns whether this frame pins the head, so that no space is freed until it is released or spilled. */
  isOldest(position: number): boolean {
    return this.holding.isOldest(position);
  }

  /**
   * Moves a held frame to the spill area. @returns `false` if that is full, in which case the caller must release the
   * frame.
   */
  moveAway(position: number): boolean {
    const isKept = this.holding.moveAway(position);
    if (!this.draining) this.publish(this.holding.head);
    return isKept;
  }

  /** Marks that a begun frame's handler is awaiting. */
  wait(position: number): void {
    this.holding.wait(position);
  }

  /** Releases a held frame, which frees its memory and rules out redelivery. Call it once per frame. */
  release(position: number): void {
    this.holding.release(position);
    if (!this.draining) this.free();
  }

  /**
   * Recovers the frames of a dead reader. Call it before the first drain.
   *
   * @param blamesWaiting Whether handlers that were awaiting are suspected of the crash. Only then do they count in
   * `attempts`.
   * @returns The number of frames that will be offered again.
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
    // The writer keeps up to two parts (payload and extra) for each unfreed placeholder in the ring or the spill area.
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
    // Only survivors may carry marks. On any other frame they are corruption, and the parser rejects it.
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
    // Overwrite the range with padding, so that the head can advance over it later.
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

  /** Reads the log instead, because it also has the announcements of rejected frames. */
  protected override missAnnouncements(): void {
    if (this.control[SHAPES_LENGTH] !== this.learnt) this.learn();
  }

  /** Replays the shape log. @returns the number of unreadable records. */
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
