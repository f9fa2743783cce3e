/**
 * What one thread of the pool is doing, in memory that it shares with the pool.
 *
 * The thread stores the ticket of a task before it claims that task, and the ticket stays until the next one. The pool
 * replaces it with a compare-exchange to stop further claims. It can thus give an import only to a thread that has no task,
 * and terminate a thread only during the task that it means.
 */

import type { Milliseconds } from '@troupe/actors';

/** The values of `ticket` with which the thread can claim no task. */
export const PAUSED = -1;
export const CLOSED = -2;

/** Word indexes. The words that the pool reads or writes for every task are on a cache line of their own. */
const TICKET = 0;
const STEPS = 1;
const IMPORTS_TAKEN = 2;
const REPLIES = 3;
const IS_NAPPING = 32;
const MAY_POLL = 33;
/** Float indexes. */
const STARTED_AT = 2;
const ENDED_AT = 3;
const BYTES = 256;

export class ThreadState {
  readonly memory: SharedArrayBuffer;
  private readonly words: Int32Array;
  private readonly times: Float64Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(BYTES)) {
    this.memory = memory;
    this.words = new Int32Array(memory);
    this.times = new Float64Array(memory);
  }

  /** The ticket of the thread's latest task, 0 before the first, `PAUSED` or `CLOSED`. */
  get ticket(): number {
    return Atomics.load(this.words, TICKET);
  }

  /** @returns false if the ticket is no longer `expected` */
  replaceTicket(expected: number, replacement: number): boolean {
    return Atomics.compareExchange(this.words, TICKET, expected, replacement) === expected;
  }

  /** When the latest task started, or 0 if it has not. */
  get startedAt(): Milliseconds {
    return this.times[STARTED_AT]!;
  }

  set startedAt(time: Milliseconds) {
    this.times[STARTED_AT] = time;
  }

  /** When the function of the latest task returned or threw, or 0 until its outcome has been encoded. */
  get endedAt(): Milliseconds {
    return this.times[ENDED_AT]!;
  }

  set endedAt(time: Milliseconds) {
    this.times[ENDED_AT] = time;
  }

  /** Changes whenever the thread looks for a task, which shows that it is not blocked. */
  get steps(): number {
    return this.words[STEPS]!;
  }

  countStep(): void {
    this.words[STEPS]!++;
  }

  /** The number of imports that the thread has begun. It tells a blocking import from a thread that was blocked before. */
  get importsTaken(): number {
    return Atomics.load(this.words, IMPORTS_TAKEN);
  }

  takeImport(): void {
    Atomics.add(this.words, IMPORTS_TAKEN, 1);
  }

  /** Whether a sleeping thread looks for tasks within a millisecond, even if the pool does not wake it. */
  get isNapping(): boolean {
    return Atomics.load(this.words, IS_NAPPING) === 1;
  }

  set isNapping(isNapping: boolean) {
    Atomics.store(this.words, IS_NAPPING, isNapping ? 1 : 0);
  }

  /** Whether the machine has a CPU core on which this thread can poll. */
  get mayPoll(): boolean {
    return this.words[MAY_POLL] === 1;
  }

  set mayPoll(mayPoll: boolean) {
    this.words[MAY_POLL] = mayPoll ? 1 : 0;
  }

  /** On the pool: announces that it has posted the details that the thread asked for. */
  signalReply(): void {
    Atomics.store(this.words, REPLIES, 1);
    Atomics.notify(this.words, REPLIES);
  }

  /** On the thread: blocks until `signalReply`. */
  awaitReply(): void {
    while (Atomics.exchange(this.words, REPLIES, 0) === 0) Atomics.wait(this.words, REPLIES, 0);
  }
}
