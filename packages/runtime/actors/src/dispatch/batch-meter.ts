/**
 * Measures the dispatcher's batches and slices.
 *
 * The clock is read once per batch. Batches grow while messages are fast and shrink to one message when they are slow,
 * so the slow-message log is precise when it matters and cheap otherwise. During a streak, a batch stays open between
 * two turns.
 */

import { assert } from '@troupe/protocol';
import type { Cell } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { kindName } from './handler-outcome.ts';
import { Streak } from './streak.ts';
import { SLICE_MS } from './time-slice.ts';

/** The most messages that an actor handles in a row, and between two clock reads. */
const BATCH_MAX = 64;
/** The number of messages after which the dispatcher yields to the event loop. */
const SLICE_MESSAGES = 8_192;
/** A slice that took this many milliseconds has delayed the rest of the node. */
const OVERRUN_MS = 4 * SLICE_MS;
/** The batch size doubles while a batch takes less than this. */
export const QUICK_MS: Milliseconds = 0.1;

export class BatchMeter {
  declare private readonly kernel: Kernel;
  declare readonly streak: Streak;
  /** Messages handled, and milliseconds spent, since the last yield to the event loop. */
  private sliceMessages = 0;
  private sliceSpent: Milliseconds = 0;
  /** The current batch size, and the messages handled since the last clock read. */
  private batch = 1;
  private sinceClockRead = 0;
  private lastClockRead: Milliseconds = 0;
  /** The last actor of a batch that continues in the next turn, because its async handler is about to settle. */
  private open: Cell | undefined = undefined;
  /**
   * How many actors at the head of the run queue were promoted by timers, and how much more time promoted actors have
   * had than the others.
   */
  private due = 0;
  private ahead: Milliseconds = 0;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.streak = new Streak(kernel.host.turns, () => this.endOpenBatch());
  }

  get batchSize(): number {
    return this.batch;
  }

  get batchTime(): Milliseconds {
    return this.lastClockRead;
  }

  get isBatchOpen(): boolean {
    return this.open !== undefined;
  }

  get isSliceOver(): boolean {
    return this.sliceSpent >= SLICE_MS || this.sliceMessages >= SLICE_MESSAGES;
  }

  get hasOverrun(): boolean {
    return this.sliceSpent >= OVERRUN_MS;
  }

  beginSlice(): void {
    this.sliceMessages = 0;
    this.sliceSpent = 0;
  }

  beginBatch(now: Milliseconds): void {
    assert(this.open === undefined, 'a batch to end before the next one begins');
    this.lastClockRead = now;
    this.sinceClockRead = 0;
  }

  /** Counts the messages that one actor has handled. @returns whether the batch is full */
  count(messages: number): boolean {
    // A promoted actor was stopped or paused before its turn. Do not count the next actor as promoted.
    if (messages === 0 && this.due > 0) this.due--;
    this.sliceMessages += messages;
    this.sinceClockRead += messages;
    return this.sinceClockRead >= this.batch;
  }

  /** Makes the batch count as full. */
  fillBatch(): void {
    this.sinceClockRead = this.batch;
  }

  shrinkBatch(): void {
    this.batch = 1;
  }

  /** Charges time to the slice. */
  charge(time: Milliseconds): void {
    this.sliceSpent += time;
  }

  /** Charges time to the slice, and leaves it out of the batch because no message caused it. */
  skip(time: Milliseconds): void {
    this.sliceSpent += time;
    this.lastClockRead += time;
  }

  keepBatchOpen(last: Cell | undefined): void {
    this.open = last;
  }

  /** Continues the open batch, if there is one, and returns its last actor. */
  resumeBatch(): Cell | undefined {
    const { open } = this;
    this.open = undefined;
    return open;
  }

  endOpenBatch(): void {
    this.endBatch(this.resumeBatch());
  }

  /** Reads the clock, unless the batch is empty. */
  endBatch(last: Cell | undefined): void {
    if (last !== undefined && this.sinceClockRead > 0) this.readClock(last);
  }

  /** Measures the next `count` actors as promoted. @returns false if the other actors are still owed time */
  promote(count: number): boolean {
    if (this.due > 0 || this.ahead !== 0) return false;
    this.due = count;
    this.batch = 1;
    return true;
  }

  clearOwedTime(): void {
    this.ahead = 0;
  }

  /** Reads the clock, reports slow messages and adjusts the batch size. @returns whether the slice is used up */
  readClock(cell: Cell): boolean {
    const now = this.kernel.host.clock.now();
    const took = now - this.lastClockRead;
    for (let last = this.kernel.suspended.last; last !== undefined && last.since < 0; last = last.previous)
      last.since = now;
    if (took > this.kernel.options.slowMessage)
      this.kernel.observers.slow(cell, took, this.sinceClockRead, 'busy', kindName(cell, this.kernel.dispatcher.kind));
    if (this.due > 0) {
      this.due--;
      this.ahead += took;
    } else if (this.ahead > 0) this.ahead = Math.max(0, this.ahead - took);
    if (took >= QUICK_MS || this.due > 0) {
      this.batch = 1;
      this.streak.end();
    } else if (this.sinceClockRead >= this.batch) this.batch = Math.min(this.batch * 2, BATCH_MAX);
    this.sliceSpent += took;
    this.lastClockRead = now;
    this.sinceClockRead = 0;
    return this.isSliceOver;
  }
}
