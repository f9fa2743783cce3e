/**
 * Runs the actors of a node: a queue of those that have something to do, served in turns that leave the event loop alive.
 *
 * A microtask first; after a slice of messages or time, an immediate, so that timers and I/O are served.
 * The clock is read once for many messages while these are quick, and once a message when they are slow:
 * so the log of slow messages is exact where it matters, and free where it does not.
 */

import { isTroupeError } from '@troupe/protocol';
import type { Question } from './ask/question.ts';
import type { Recorder } from './causal/recorder.ts';
import { ASK, type Cell, Flag, HELD, KIND_MASK, type Origin, UNEVENTFUL } from './cell.ts';
import { Context } from './context.ts';
import type { Host, Milliseconds } from './host.ts';
import type { Kernel } from './kernel.ts';
import { Suspension } from './lifecycle/incarnation.ts';
import type { Held } from './mailbox/held.ts';
import { MessageQueue, Taken } from './mailbox/message-queue.ts';
import { readable } from './plain-error.ts';
import { Queue } from './queue.ts';
import { Stat } from './stats.ts';
import { isAsyncIterable, streamAsked } from './stream/opening.ts';
import { TurnClose } from './turn-close.ts';

/** Who asked gets no answer when the handler ends. */
const UNANSWERED = Flag.Stash | Flag.Deferred;
/** Messages of one actor before the next actor's turn, and between two looks at the clock. */
const BATCH_MAX = 64;
/** Who has sent so many messages to this node's actors lets them have their turn: quick messages in a row are no quick batch then. */
const SENT_MAX = 512;
/** Messages, and milliseconds, before the event loop is let go on. */
const SLICE_MESSAGES = 8_192;
const SLICE_MS = 1.5;
/** Looks at the clock become rarer while a batch takes less than this. Milliseconds. */
const QUICK_MS = 0.1;

type Handle = (cell: Cell, kind: number, payload: unknown, origin: Origin) => void;

export class Dispatcher {
  declare private readonly kernel: Kernel;
  /** The run queue: the actors that have something to do, in the order of their turns. */
  private readonly queue = new Queue<Cell>();
  declare readonly close: TurnClose;
  /** `call`, and what looks on. */
  declare private readonly handle: Handle;
  /** Of the message whose handler runs, until its first await. */
  kind = 0;
  private isScheduled = false;
  /** `runNow` follows soon: what is scheduled until then needs no microtask. */
  private isExpected = false;
  /** Messages served, and milliseconds spent on them, since the event loop last went on. */
  private sliceMessages = 0;
  private sliceSpent: Milliseconds = 0;
  /** Messages between two looks at the clock, and since the last. */
  private batch = 1;
  private sinceLook = 0;
  private lastLook: Milliseconds = 0;
  /** How many at the head of the queue go first because timers told them something, and how much more time such had than others. */
  private due = 0;
  private ahead: Milliseconds = 0;
  /** A time that was read just now, for the turn that is being scheduled; 0: none. */
  private stamp: Milliseconds = 0;
  /** Who waits for the next slice, while the event loop is let go on. */
  private yielding: (() => void)[] | undefined = undefined;
  private readonly nextSlice = () => {
    const { yielding } = this;
    this.yielding = undefined;
    this.sliceMessages = 0;
    this.sliceSpent = 0;
    this.stamp = this.kernel.host.clock.now();
    this.runNow();
    if (yielding !== undefined) for (const resume of yielding) resume();
  };

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.close = new TurnClose(kernel);
    const { witness } = kernel.host;
    const recorder = kernel.causality?.recorder;
    const handle = witness === undefined ? this.call : this.witnessed(witness, this.call);
    this.handle = recorder === undefined ? handle : this.recorded(recorder, handle);
  }

  /** Handlers are being called; at the end what they sent is published. */
  get isServing(): boolean {
    return this.kernel.stats[Stat.Serving] === 1;
  }

  get isIdle(): boolean {
    return this.queue.size === 0;
  }

  /** Whoever reads the clock and then sends lends the time to the turn that this may schedule; `unstamp` ends the loan. */
  stampTurn(now: Milliseconds): Milliseconds {
    if (!this.isScheduled) this.stamp = now;
    return now;
  }

  /** When the batch that is being served began. */
  get batchTime(): Milliseconds {
    return this.lastLook;
  }

  /** The time, read once while frames arrive, and once for a batch of messages. */
  get recentTime(): Milliseconds {
    if (this.isServing) return this.lastLook;
    if (!this.isExpected) return this.kernel.host.clock.now();
    if (this.stamp === 0) this.stamp = this.kernel.host.clock.now();
    return this.stamp;
  }

  unstamp(): void {
    if (!this.isScheduled) this.stamp = 0;
  }

  /** The slice is over: what is scheduled waits for the event loop to go on. */
  get isYielding(): boolean {
    return this.yielding !== undefined;
  }

  /** Queues an actor; its Scheduled flag is set by the caller. */
  schedule(cell: Cell): void {
    this.queue.push(cell);
    if (this.isScheduled) return;
    this.isScheduled = true;
    if (this.sliceMessages >= SLICE_MESSAGES || this.sliceSpent >= SLICE_MS) return this.yield();
    if (this.stamp === 0) this.stamp = this.kernel.host.clock.now();
    if (!this.isExpected) this.kernel.host.turns.soon(this.runNow);
  }

  /**
   * Whom timers give something to do goes before those that wait: it was due earlier, and waits for no queue under load. But not
   * again until the others have had as much time.
   */
  readonly whileDue = (fire: () => void): void => {
    const { queue } = this;
    const waiting = queue.size;
    // Nobody is owed any time.
    if (waiting === 0) this.ahead = 0;
    try {
      fire();
    } finally {
      if (waiting > 0 && queue.size > waiting && this.due === 0 && this.ahead === 0) {
        this.due = queue.size - waiting;
        this.batch = 1;
        queue.promote(this.due);
      }
    }
  };

  /** A task of the host's own begins, and ends with `runNow`. `now` is the time if it is known, else 0. */
  expectRun(now: Milliseconds): void {
    this.isExpected = true;
    if (!this.isScheduled) this.stamp = now;
  }

  /**
   * A turn: serves what is scheduled, a batch of each actor; not where the slice is over. From a microtask, or a task of the host's own.
   *
   * In one function, and a closure as `call` is: in three, a turn of a single message, as of an awaited ask, took a tenth longer.
   */
  readonly runNow = (): void => {
    this.isExpected = false;
    if (!this.isScheduled || this.yielding !== undefined) return this.unstamp();
    const { kernel, queue } = this;
    const { stats, host } = kernel;
    // What the others begin in this turn would be taken for work of the actor that has called for it.
    if (kernel.hasCarried && kernel.current.carried() !== undefined) return host.scope.outside(this.runNow);
    (stats[Stat.Turns] as number)++;
    // A program that said much to many, or a host that decoded it, took time that is not theirs.
    this.lastLook = queue.size > 1 ? host.clock.now() : this.stamp;
    this.stamp = 0;
    this.sinceLook = 0;
    stats[Stat.Serving] = 1;
    let isOver = false;
    let cell: Cell | undefined;
    while (!isOver && (queue.size > 0 || this.closes())) {
      cell = queue.shift();
      // The collector notes each young object that an old one holds: a new one costs less than one that is kept.
      const taken = new Taken();
      const enough = (stats[Stat.Enqueued] as number) + SENT_MAX;
      let done = 0;
      // Before its next segment.
      cell.record();
      if (cell.isRunnable) {
        this.setRunning(cell);
        try {
          while (done < this.batch && cell.take(taken)) {
            done++;
            this.kind = taken.kind;
            this.handle(cell, taken.kind, taken.payload, taken.origin);
            if ((cell.flags & ~UNEVENTFUL) !== 0) break;
            if ((stats[Stat.Enqueued] as number) > enough) {
              this.sinceLook = this.batch;
              break;
            }
          }
        } catch (error) {
          // No handler's: those are caught where they are called. The others of this node are served all the same.
          this.setRunning(undefined);
          kernel.lifecycle.broken(cell, error);
        }
        this.setRunning(undefined);
        if (cell.more !== undefined) kernel.admission.release(cell);
      }
      if (cell.isRunnable && (cell.depth > 0 || (cell.flags & Flag.Urgent) !== 0)) queue.push(cell);
      else cell.flags &= ~Flag.Scheduled;
      // It has ended, or was held up, before its turn: the time of the next is not for its account.
      if (done === 0 && this.due > 0) this.due--;
      this.sliceMessages += done;
      this.sinceLook += done;
      if (this.sinceLook >= this.batch) isOver = this.look(cell);
    }
    if (isOver) this.closes();
    stats[Stat.Serving] = 0;
    // What was sent goes out before the look at the clock: others wait for it.
    host.transport.flush();
    if (this.sinceLook > 0) this.look(cell as Cell);
    this.isScheduled = queue.size > 0;
    if (!this.isScheduled) return;
    this.stamp = this.lastLook;
    if (isOver) this.yield();
    else host.turns.soon(this.runNow);
  };

  private setRunning(cell: Cell | undefined): void {
    this.kernel.running = cell;
    this.kernel.onStack = cell;
  }

  /** What is being served takes a while, and more of it follows: the others have their turn before that. */
  takesLong(): void {
    this.batch = 1;
  }

  /** @returns whether that has given actors something to do */
  private closes(): boolean {
    if (this.close.isEmpty) return false;
    const took = this.close.run();
    // It is for the slice's account, and not for that of the message before it, or after.
    this.lastLook += took;
    this.sliceSpent += took;
    return this.queue.size > 0;
  }

  private yield(): void {
    this.yielding = [];
    this.kernel.host.turns.later(this.nextSlice);
  }

  /**
   * At once, or where the slice is over with the next one. A program that makes work in a loop of microtasks waits here:
   * otherwise the event loop, and with it that next slice, would not come before its loop ends.
   */
  afterYield<T>(value: T): Promise<T> {
    const { yielding } = this;
    return yielding === undefined
      ? Promise.resolve(value)
      : new Promise((resolve) => yielding.push(() => resolve(value)));
  }

  /** Reads the clock. @returns whether the slice is over */
  private look(cell: Cell): boolean {
    const now = this.kernel.host.clock.now();
    const took = now - this.lastLook;
    if (took > this.kernel.options.slowMessage)
      this.kernel.observers.slow(cell, took, this.sinceLook, 'busy', kindName(cell, this.kind));
    if (this.due > 0) {
      this.due--;
      this.ahead += took;
    } else if (this.ahead > 0) this.ahead = Math.max(0, this.ahead - took);
    if (took >= QUICK_MS || this.due > 0) this.batch = 1;
    else if (this.sinceLook >= this.batch) this.batch = Math.min(this.batch * 2, BATCH_MAX);
    this.sliceSpent += took;
    this.lastLook = now;
    this.sinceLook = 0;
    return this.sliceSpent >= SLICE_MS || this.sliceMessages >= SLICE_MESSAGES;
  }

  private witnessed(witness: NonNullable<Host['witness']>, handle: Handle): Handle {
    return (cell, kind, payload, origin) => {
      if (kind < HELD) witness(cell, kind & KIND_MASK);
      handle(cell, kind, payload, origin);
    };
  }

  private recorded(recorder: Recorder, handle: Handle): Handle {
    return (cell, kind, payload, origin) => {
      // One that is held comes again without that; nobody waits for one that is settled.
      if (kind >= HELD || (kind >= ASK && (origin as Question).settled)) return handle(cell, kind, payload, origin);
      const mark = this.kernel.causality?.markOf(cell, kind >= ASK ? (origin as Question) : undefined);
      recorder.began(cell, kind, mark);
      handle(cell, kind, payload, origin);
      if ((cell.flags & Flag.Suspended) === 0) recorder.ended(cell, kind, mark);
      else (cell.extra.idle ??= []).push(() => recorder.ended(cell, kind, mark));
    };
  }

  /** A closure: where a thread has one kernel, V8 takes that and its parts for constants here. */
  private readonly call: Handle = (cell, kind, payload, origin) => {
    const stats = this.kernel.stats;
    const ctx = cell.ctx ?? (cell.ctx = new Context(cell));
    let question: Question | undefined;
    if (kind >= ASK) {
      if (kind >= HELD) return this.handleHeld(cell, ctx, kind, payload, origin as Held);
      question = origin as Question;
      // Timed out or cancelled while it waited.
      if (question.settled) return cell.passOver(kind);
    }
    (stats[Stat.Begun] as number)++;
    ctx.begin(origin, question);
    let result: unknown;
    try {
      result = (cell.handlers[kind & KIND_MASK] as (state: unknown, payload: unknown, ctx: unknown) => unknown)(
        cell.state,
        payload,
        ctx,
      );
      if (typeof result === 'object' && result !== null) {
        if (typeof (result as PromiseLike<unknown>).then === 'function') {
          this.suspend(cell, ctx, kind, payload, origin, question, result as PromiseLike<unknown>);
          return;
        }
        if (cell.type.streams[kind & KIND_MASK] === true)
          result = this.kernel.streams.open(cell, ctx, question, result as AsyncGenerator<unknown>);
      }
      if (question !== undefined && (cell.flags & UNANSWERED) === 0) question.reply(result);
    } catch (error) {
      (stats[Stat.Ended] as number)++;
      this.thrown(cell, kind, error, question, result);
      return;
    }
    (stats[Stat.Ended] as number)++;
    if ((cell.flags & ~UNEVENTFUL) !== 0) this.afterSegment(cell, kind, payload, origin);
  };

  /** Tells whoever keeps the message's memory when its handler begins, and when it has ended. */
  private handleHeld(cell: Cell, ctx: Context, kind: number, payload: unknown, held: Held): void {
    if (held.isTakenBack) return cell.passOver(kind);
    held.begin();
    ctx.held = held;
    this.handle(cell, kind & ~HELD, payload, held.origin);
    if ((cell.flags & Flag.Suspended) === 0) ctx.letGo();
    else held.wait();
  }

  private suspend(
    cell: Cell,
    ctx: Context,
    kind: number,
    payload: unknown,
    origin: Origin,
    question: Question | undefined,
    result: PromiseLike<unknown>,
  ): void {
    cell.flags |= Flag.Suspended;
    const suspension = new Suspension(cell, kind, payload, result === this.kernel.lastCarried);
    ctx.suspended = suspension;
    // What earlier calls have left running is no part of it.
    if (!suspension.isCarried) ctx.run = undefined;
    this.kernel.suspended.add(suspension);
    this.kernel.lastCarried = undefined;
    if (question !== undefined) question.serving = ctx;
    const startedAt = this.kernel.host.clock.now();
    const settle = (failed: boolean, value: unknown): void => {
      if (ctx.revoked) {
        (this.kernel.stats[Stat.Revoked] as number)++;
        return;
      }
      cell.record();
      cell.ended(kind);
      const took = this.kernel.host.clock.now() - startedAt;
      if (took > this.kernel.options.slowHandler)
        this.kernel.observers.slow(cell, took, 1, 'elapsed', kindName(cell, kind));
      cell.flags &= ~Flag.Suspended;
      this.kernel.suspended.remove(suspension);
      ctx.suspended = undefined;
      try {
        this.settled(cell, ctx, kind, payload, origin, question, failed, value);
      } catch (error) {
        this.kernel.lifecycle.broken(cell, error);
      }
      ctx.letGo();
      cell.wake();
    };
    // A thenable of another make may throw, or settle twice.
    const promise = result instanceof Promise ? result : Promise.resolve(result);
    promise.then(
      (value) => settle(false, value),
      (error) => settle(true, error),
    );
    // Told before its first await, when it did not wait for anything yet.
    if ((cell.flags & Flag.Stopping) !== 0) ctx.abortToStop();
  }

  private settled(
    cell: Cell,
    ctx: Context,
    kind: number,
    payload: unknown,
    origin: Origin,
    question: Question | undefined,
    failed: boolean,
    value: unknown,
  ): void {
    if (question !== undefined) question.serving = undefined;
    let error = value;
    if (!failed) {
      try {
        if (question !== undefined && (cell.flags & UNANSWERED) === 0) question.reply(value);
        ctx.end();
        this.afterSegment(cell, kind, payload, origin);
        return;
      } catch (refused) {
        error = refused;
      }
    }
    this.thrown(cell, kind, error, question, failed ? undefined : value);
    ctx.end();
  }

  private thrown(cell: Cell, kind: number, thrown: unknown, question: Question | undefined, result: unknown): void {
    cell.flags &= ~UNANSWERED;
    // No answer: the asker is at fault, and not the handler.
    if (question !== undefined && isAsyncIterable(result)) {
      question.fail(streamAsked(cell, kind & KIND_MASK, result));
      this.afterIdle(cell);
      return;
    }
    const error = readable(thrown);
    // Refusals (also another actor's, let through), and handlers that end because nobody waits for their answer any more, are no failures.
    // A start is no request: one that is refused has left its actor half made.
    const isRefusal = isTroupeError(error, 'TROUPE_REFUSED') && !cell.type.isStart(kind & KIND_MASK);
    if (isRefusal || (cell.ctx as Context).endedBy(error)) {
      question?.fail(error);
      this.afterIdle(cell);
      return;
    }
    this.kernel.lifecycle.failed(cell, error, kindName(cell, kind));
    question?.fail(error);
    this.afterIdle(cell);
  }

  /** What a handler asked for while it ran, done now that it has ended. */
  private afterSegment(cell: Cell, kind: number, payload: unknown, origin: Origin): void {
    cell.flags &= ~Flag.Deferred;
    if ((cell.flags & Flag.Stash) !== 0) {
      cell.flags &= ~Flag.Stash;
      // A handler that puts all back after it put this one aside has no stash any more.
      const stash = (cell.extra.stash ??= new MessageQueue());
      const held = cell.ctx?.held;
      if (held === undefined) stash.push(kind, payload, origin);
      else {
        stash.push(kind | HELD, payload, held);
        held.putAside();
        (cell.ctx as Context).held = undefined;
      }
      (this.kernel.stats[Stat.Stashed] as number)++;
    }
    this.afterIdle(cell);
  }

  private afterIdle(cell: Cell): void {
    const { more } = cell;
    const idle = more?.idle;
    if (idle === undefined && (cell.flags & Flag.Leaving) === 0) return;
    const { running, onStack } = this.kernel;
    this.kernel.running = undefined;
    this.kernel.onStack = undefined;
    if (more !== undefined && idle !== undefined) {
      more.idle = undefined;
      for (const run of idle) run();
    }
    if ((cell.flags & Flag.Leaving) !== 0) this.kernel.lifecycle.leave(cell);
    this.kernel.running = running;
    this.kernel.onStack = onStack;
  }
}

const kindName = (cell: Cell, kind: number): string => cell.type.handlerName(kind & KIND_MASK);
