/**
 * Runs a thread's tasks, one at a time.
 *
 * Each task starts in an immediate, and its outcome is published in the next one. Node.js reports unhandled rejections
 * between the two, so such a rejection fails the task that caused it. Several immediates share one turn of the event loop,
 * which costs more than a small task.
 *
 * A thread without a task may poll briefly, and then naps: it blocks, which is the cheapest way to be woken. After that it
 * sleeps in its event loop, so work that a task has left running continues, and an idle pool uses no CPU.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate } from 'node:timers';
import type { Milliseconds } from '@troupe/actors';
import { encodeOutcome, functionOf, nodeInspector } from '@troupe/actors/internal';
import type { LateErrors } from './late-errors.ts';
import { flushOutput, hasUnwrittenOutput } from './output.ts';
import { POLL_MAX, Polling } from './polling.ts';
import type { PoolLink } from './pool-link.ts';
import { sharedNow } from './shared-clock.ts';

const STEPS_PER_TURN = 32;
/** No task starts later than this in a turn of the event loop. */
const TURN: Milliseconds = 1;
/** The thread's timers can be late by this much. */
const NAP: Milliseconds = 1;
const POLLS_PER_CLOCK = 16;

export class TaskLoop {
  private readonly link: PoolLink;
  private readonly lateErrors: LateErrors;
  private readonly inspector = nodeInspector();
  /** Leaves the async context of a task, which later tasks must not inherit. */
  private readonly outside = AsyncLocalStorage.snapshot();
  private readonly polling = new Polling();
  /** By the id of the function. */
  private readonly functions: (((input: unknown) => unknown) | undefined)[] = [];
  /** `waiting` is for a task's promise, for its output or for the doorbell. `ended` has an unpublished outcome. */
  private phase: 'ready' | 'waiting' | 'ended' = 'ready';
  /** The number of immediates that are queued. */
  private steps = 0;
  private turnEndsAt: Milliseconds = 0;
  /** The last reading of the clock. */
  private now: Milliseconds = 0;

  constructor(link: PoolLink, lateErrors: LateErrors) {
    this.link = link;
    this.lateErrors = lateErrors;
  }

  /** Waits in the event loop until the pool rings the doorbell. */
  sleep(): void {
    this.phase = 'waiting';
    void this.link.doorbell.waitAsync().then(() => this.continueAs('ready'));
  }

  private readonly step = (): void => {
    if (this.steps-- === STEPS_PER_TURN) this.turnEndsAt = (this.now = sharedNow()) + TURN;
    if (this.phase === 'ended') {
      if (hasUnwrittenOutput()) {
        this.phase = 'waiting';
        return flushOutput(() => this.continueAs(this.publish()));
      }
      this.phase = this.publish();
    }
    if (this.phase !== 'ready') return;
    // A task that started in a turn's last step would have its outcome published after other tasks' leftover work.
    if (this.steps === 0) return this.queueSteps();
    if (this.now < this.turnEndsAt && (this.link.claim() || (this.awaitTask() && this.link.claim()))) this.run();
  };

  private queueSteps(): void {
    for (; this.steps < STEPS_PER_TURN; this.steps++) setImmediate(this.step);
  }

  private continueAs(phase: TaskLoop['phase']): void {
    this.phase = phase;
    if (this.steps === 0) this.outside(() => this.queueSteps());
  }

  private run(): void {
    const { link } = this;
    this.phase = 'waiting';
    this.lateErrors.begin(link.name);
    try {
      const input = link.takeInput();
      const result = (this.functions[link.task.functionId] ??= functionOf(link.url, link.name))(input);
      const isAsync = typeof (result as PromiseLike<unknown> | undefined)?.then === 'function';
      if (isAsync) Promise.resolve(result).then(this.onResult, this.onError);
      else this.onResult(result);
    } catch (error) {
      this.onError(error);
    }
  }

  private readonly onResult = (value: unknown): void => this.end(false, value);
  private readonly onError = (error: unknown): void => this.end(true, error);

  private end(hasFailed: boolean, value: unknown): void {
    const { link } = this;
    this.now = link.recordEnd();
    if (hasFailed || link.task.wantsBytes || !this.tryResult(value))
      link.writeOutcome(encodeOutcome(hasFailed, value, this.inspector));
    this.continueAs('ended');
  }

  /** If this fails, the self-contained encoding gives the caller the error. */
  private tryResult(value: unknown): boolean {
    try {
      this.link.writeResult(value);
      return true;
    } catch {
      return false;
    }
  }

  private publish(): 'ready' {
    this.lateErrors.end();
    this.link.publish();
    return 'ready';
  }

  /** Polls and naps. @returns whether to look for a task now. If not, the thread sleeps. */
  private awaitTask(): boolean {
    const { state, doorbell, isIdle } = this.link;
    if (state.mayPoll && this.polling.isWorthTrying() && this.poll()) return true;
    state.isNapping = true;
    if (doorbell.fallAsleep(isIdle)) doorbell.wait(NAP);
    state.isNapping = false;
    this.now = sharedNow();
    if (!doorbell.seemsAsleep || !doorbell.fallAsleep(isIdle)) return true;
    this.sleep();
    return false;
  }

  private poll(): boolean {
    const { isIdle } = this.link;
    const endsAt = sharedNow() + POLL_MAX;
    let hasTask = false;
    do for (let count = 0; count < POLLS_PER_CLOCK && !hasTask; count++) hasTask = !isIdle();
    while (!hasTask && (this.now = sharedNow()) < endsAt);
    this.polling.onEnded(hasTask);
    return hasTask;
  }
}
