/**
 * Passes batches between the pool and a thread without messages, which cost far more than a small task.
 *
 * piscina wakes a thread with a message for its first batch. After each batch the thread lingers for a moment, and the
 * pool can hand it the next one through a shared word. The thread then returns to its event loop, so work that a task has
 * left running continues, and an idle pool uses no CPU.
 */

import { performance } from 'node:perf_hooks';
import type { Milliseconds } from '@troupe/actors';
import { POLL_MAX, Polling } from './polling.ts';

/** How long a thread waits for the next batch. Its timers can be late by this much. */
const LINGER: Milliseconds = 1;

/** Word indexes. */
const STATE = 0;
const FUNCTION = 1;
const MAY_POLL = 2;
const IMPORTS_TAKEN = 3;

/** The values of `STATE`. The pool sets the last two, and the thread the first two. */
const ASLEEP = 0;
const LINGERING = 1;
const HANDED = 2;
const POSTED = 3;

export class Handoff {
  readonly buffer: SharedArrayBuffer;
  private readonly words: Int32Array<SharedArrayBuffer>;
  private readonly polling = new Polling();

  constructor(buffer: SharedArrayBuffer = new SharedArrayBuffer(16)) {
    this.buffer = buffer;
    this.words = new Int32Array(buffer);
  }

  /**
   * On the pool: announces a batch.
   *
   * @param functionId Undefined if the batch needs a message.
   * @param mayPoll Whether the thread has a CPU core to itself.
   * @returns false if the batch must be posted
   */
  offer(functionId: number | undefined, mayPoll: boolean): boolean {
    this.words[FUNCTION] = functionId ?? -1;
    this.words[MAY_POLL] = mayPoll ? 1 : 0;
    const wasLingering = Atomics.exchange(this.words, STATE, functionId === undefined ? POSTED : HANDED) === LINGERING;
    if (wasLingering) Atomics.notify(this.words, STATE);
    return wasLingering && functionId !== undefined;
  }

  /** On the pool: whether the thread has ended the batch, with all results in its memory. */
  get isDone(): boolean {
    return Atomics.load(this.words, STATE) < HANDED;
  }

  /** On the pool: resolves when the batch may be done. It does not keep the process alive. */
  whenNotified(): Promise<unknown> {
    const state = Atomics.load(this.words, STATE);
    return Promise.resolve(state < HANDED ? undefined : Atomics.waitAsync(this.words, STATE, state).value);
  }

  /** Resolves the promise of `whenNotified`, which would otherwise never be freed. */
  close(): void {
    Atomics.notify(this.words, STATE);
  }

  /** The number of imports that the thread has begun. It tells a blocking import from a thread that was blocked before. */
  get importsTaken(): number {
    return Atomics.load(this.words, IMPORTS_TAKEN);
  }

  takeImport(): void {
    Atomics.add(this.words, IMPORTS_TAKEN, 1);
  }

  /** On the thread: ends a batch, and blocks briefly. @returns the function of the next batch, if one was handed over */
  next(): number | undefined {
    const { words } = this;
    const polls = words[MAY_POLL] === 1 && this.polling.isWorthTrying();
    Atomics.store(words, STATE, LINGERING);
    Atomics.notify(words, STATE);
    if (polls) {
      const end = performance.now() + POLL_MAX;
      while (Atomics.load(words, STATE) === LINGERING && performance.now() < end);
      this.polling.onEnded(Atomics.load(words, STATE) !== LINGERING);
    }
    Atomics.wait(words, STATE, LINGERING, LINGER);
    return Atomics.compareExchange(words, STATE, LINGERING, ASLEEP) === HANDED ? words[FUNCTION] : undefined;
  }
}
