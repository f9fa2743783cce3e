/**
 * Measures the dispatcher's batches and slices.
 *
 * The clock is read once per batch. Batches grow while messages are fast and shrink to one message when they are slow,
 * so the slow-message log is precise when it matters and cheap otherwise.
 */

import type { Cell } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { kindName } from './handler-outcome.ts';
import type { Streak } from './streak.ts';
import { SLICE_MS } from './time-slice.ts';

/** The most messages that an actor handles in a row, and between two clock reads. */
const BATCH_MAX = 64;
/** The number of messages after which the dispatcher yields to the event loop. */
const SLICE_MESSAGES = 8_192;
/** The batch size doubles while a batch takes less than this. */
export const QUICK_MS: Milliseconds = 0.1;

export class BatchMeter {
  declare private readonly kernel: Kernel;
  declare private readonly streak: Streak;
  /** The kind of the latest message. */
  kind = 0;
  /** Messages handled, and milliseconds spent, since the last yield to the event loop. */
  sliceMessages = 0;
  sliceSpent: Milliseconds = 0;
  /** The current batch size, and the messages handled since the last clock read. */
  batch = 1;
  sinceClockRead = 0;
  lastClockRead: Milliseconds = 0;
  /**
   * How many actors at the head of the run queue were promoted by timers, and how much more time promoted actors have
   * had than the others.
   */
  due = 0;
  ahead: Milliseconds = 0;

  constructor(kernel: Kernel, streak: Streak) {
    this.kernel = kernel;
    this.streak = streak;
  }

  get isSliceOver(): boolean {
    return this.sliceSpent >= SLICE_MS || this.sliceMessages >= SLICE_MESSAGES;
  }

  /** Reads the clock, reports slow messages and adjusts the batch size. @returns whether the slice is used up */
  readClock(cell: Cell): boolean {
    const now = this.kernel.host.clock.now();
    const took = now - this.lastClockRead;
    for (let last = this.kernel.suspended.last; last !== undefined && last.since < 0; last = last.previous)
      last.since = now;
    if (took > this.kernel.options.slowMessage)
      this.kernel.observers.slow(cell, took, this.sinceClockRead, 'busy', kindName(cell, this.kind));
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
