/**
 * Tracks the held frames of a redelivering ring: which have begun, which are released, and how far the head may
 * advance.
 *
 * The marks are stored in the frames' headers in shared memory, and the head advances only over spent frames (released
 * ones and padding). Any frame that was not released when a thread died is therefore still between head and tail for
 * the next reader.
 *
 * With `unbegun` redelivery, a frame is released when its handler begins. With `begun`, it is marked at the beginning
 * and released at the end, and the attempt count shows whether it has crashed its node twice. A frame whose handler is
 * awaiting has its own mark, and the next reader decides whether that counts as an attempt.
 *
 * One unreleased frame pins everything behind it. Once a quarter of the ring is spent but pinned, the oldest held
 * frames move to the spill area until at most an eighth is. The host also moves frames there when they wait for a later
 * message in the same ring.
 *
 * A handle is a ring position that does not wrap, or a negative number for a survivor from the spill area.
 */
import { PADDING_BYTES_MIN } from './frame.ts';
import type { FrameView } from './frame-view.ts';
import type { Spill } from './spill.ts';

const SPENT_SHARE_MAX = 4;
const SPENT_SHARE_AFTER_SPILL = 8;

export class Holding {
  readonly spill: Spill;
  readonly #view: FrameView;
  readonly #size: number;
  /** The handle of the next frame to read. A parked frame has no verdict yet, and counts as unread. */
  #read: number;
  /** The handle before which all frames are spent. */
  #head: number;
  #spentBytes = 0;
  /** The number of frames between head and read. */
  #frames = 0;
  /** How many of those are unreleased. This is counted locally, independently of the marks in shared memory. */
  #unreleased = 0;
  #givenUp = 0;
  #spilled = 0;
  #strays = 0;

  constructor(view: FrameView, size: number, spill: Spill, head: number) {
    this.#view = view;
    this.#size = size;
    this.spill = spill;
    this.#head = head >>> 0;
    this.#read = this.#head;
  }

  /** The head as a wrapping position, ready to publish. */
  get head(): number {
    return this.#head | 0;
  }

  /** How often a held frame was found corrupted, which drops all holds on the frames read so far. */
  get givenUp(): number {
    return this.#givenUp;
  }

  get spilled(): number {
    return this.#spilled;
  }

  /** The number of operations on frames that were not held. */
  get strays(): number {
    return this.#strays;
  }

  /** The number of frames read but not yet freed. */
  get frames(): number {
    return this.#frames;
  }

  /** Advances past a frame, or past padding if `frames` is 0. Returns its handle. */
  reads(span: number, frames: 0 | 1): number {
    const handle = this.#read;
    this.#read += span;
    this.#frames += frames;
    this.#unreleased += frames;
    return handle;
  }

  /** Undoes the last `reads` of a frame. */
  unreads(span: number): void {
    this.#read -= span;
    this.#frames--;
    this.#unreleased--;
  }

  begin(handle: number): void {
    this.#mark(handle, 'markBegun');
  }

  putAside(handle: number): void {
    this.#mark(handle, 'markAside');
  }

  isOldest(handle: number): boolean {
    return handle === this.#head;
  }

  /** Moves a held frame to the spill area. @returns `false` if that is full. */
  moveAway(handle: number): boolean {
    if (this.spill.offsetOf(handle) !== undefined) return true;
    const isMoved = this.#isHeld(handle) && this.#moveToSpill(handle);
    this.advance();
    return isMoved;
  }

  wait(handle: number): void {
    this.#mark(handle, 'markWaiting');
  }

  /** Must be called once per frame. */
  release(handle: number): void {
    if (this.spill.offsetOf(handle) !== undefined) {
      this.spill.release(handle);
      return;
    }
    // Update the local count even if the frame was corrupted after it was read.
    if (handle >= this.#head && handle < this.#read) this.#letGo();
    const offset = handle & (this.#size - 1);
    if (!this.#isHeld(handle)) this.#strays++;
    else if (!this.#view.isSpent(offset)) {
      this.#view.markReleased(offset);
      this.#spentBytes += this.#view.span(offset, this.#size - offset);
    }
    this.advance();
  }

  /** Accounts for padding (`frames` is 0) or an already released frame, and advances the head if possible. */
  settle(span: number, frames: 0 | 1): void {
    this.#spentBytes += span;
    if (frames === 1) this.#letGo();
    this.advance();
  }

  /**
   * Spills the oldest held frames if they pin too much of the ring. Must not be called while a frame is being offered.
   */
  relieve(): void {
    if (this.#spentBytes <= this.#size / SPENT_SHARE_MAX) return;
    while (this.#spentBytes > this.#size / SPENT_SHARE_AFTER_SPILL) {
      if (!this.#moveToSpill(this.#head)) return;
      this.advance();
    }
  }

  /**
   * Counts the unspent frames up to `tail` after a crash. If the dead reader had copied a frame to the spill area
   * (`lastSpilled`) but not yet released the original, the original is released now.
   *
   * @param parts Receives the ids of the survivors' out-of-band parts.
   */
  countSurvivors(tail: number, lastSpilled: number | undefined, blamesWaiting: boolean, parts: Set<number>): number {
    let survivors = 0;
    for (let position = this.head; position !== tail;) {
      const offset = position & (this.#size - 1);
      const span = this.#view.span(offset, Math.min((tail - position) | 0, this.#size - offset));
      if (span < PADDING_BYTES_MIN) break;
      if (!this.#view.isSpent(offset)) {
        const isCopied = lastSpilled !== undefined && this.spill.isCopyOf(lastSpilled, position, this.#view, offset);
        if (isCopied) this.#view.markReleased(offset);
        else {
          this.#view.settleAttempt(offset, blamesWaiting);
          this.#view.addParts(offset, parts);
          survivors++;
        }
      }
      position = (position + span) | 0;
    }
    return survivors;
  }

  /** Advances the head over spent frames. */
  advance(): void {
    while (this.#head < this.#read) {
      const offset = this.#head & (this.#size - 1);
      const span = this.#view.span(offset, this.#size - offset);
      if (span < PADDING_BYTES_MIN || span > this.#read - this.#head) {
        // The frame was valid when it was read, so another thread has overwritten it.
        this.#giveUp();
        return;
      }
      if (!this.#view.isSpent(offset)) {
        // If every frame was released, this one has been overwritten and would pin the ring forever.
        if (this.#unreleased === 0) this.#giveUp();
        return;
      }
      if (!this.#view.isPadding(offset)) this.#frames--;
      this.#head += span;
      this.#spentBytes -= span;
    }
    this.#spentBytes = 0;
    this.#frames = 0;
    this.#unreleased = 0;
  }

  #mark(handle: number, mark: 'markBegun' | 'markAside' | 'markWaiting'): void {
    const spilled = this.spill.offsetOf(handle);
    if (spilled !== undefined) this.spill.view[mark](spilled);
    else if (this.#isHeld(handle)) this.#view[mark](handle & (this.#size - 1));
    else this.#strays++;
  }

  #letGo(): void {
    if (this.#unreleased > 0) this.#unreleased--;
  }

  #giveUp(): void {
    this.#givenUp++;
    this.#spentBytes = 0;
    this.#frames = 0;
    this.#unreleased = 0;
    this.#head = this.#read;
  }

  #isHeld(handle: number): boolean {
    if (handle < this.#head || handle >= this.#read || handle % 8 !== 0) return false;
    const offset = handle & (this.#size - 1);
    return this.#view.span(offset, this.#size - offset) >= 8;
  }

  #moveToSpill(handle: number): boolean {
    if (handle >= this.#read) return false;
    const offset = handle & (this.#size - 1);
    const span = this.#view.span(offset, this.#size - offset);
    if (span < PADDING_BYTES_MIN || !this.spill.add(handle, this.#view, offset, span)) return false;
    // Copy before releasing the original. A crash in between leaves both, and recovery drops one.
    this.#view.markReleased(offset);
    this.#spentBytes += span;
    this.#letGo();
    this.#spilled++;
    return true;
  }
}
