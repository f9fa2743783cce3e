/**
 * Runs a node's actors from a run queue without starving the event loop.
 *
 * A turn starts in a microtask. After a slice (a limit on messages and on time), the dispatcher yields with an
 * immediate so that timers and I/O can run.
 *
 * Turns and timers run in an empty async context, because they do work for many callers.
 *
 * A batch can span async handlers that settle immediately: see `streak.ts`. If a batch's messages become slow, the
 * watchdog's next ping ends it.
 *
 * Protocol cores have timeouts to keep. On their nodes the clock is read after every message of another actor, and
 * they run first after a slow handler. Async handlers start one at a time there, and continue in slices after an ask.
 */

import { type Cell, Flag, UNEVENTFUL } from '../cell/cell.ts';
import { Queue } from '../collections/queue.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { CHECKS_CLOCK, Stat } from '../kernel/stats.ts';
import { Taken } from '../mailbox/message-queue.ts';
import { BatchMeter, QUICK_MS } from './batch-meter.ts';
import { HandlerCalls } from './handler-calls.ts';
import { kindName } from './handler-outcome.ts';
import { Streak } from './streak.ts';
import { type Suspension, SuspensionPool } from './suspension.ts';
import { SLICE_MS, TimeSlice } from './time-slice.ts';
import { TurnClose } from './turn-close.ts';

/** A batch ends early once it has queued this many local messages, so that their receivers can run. */
const SENT_MAX = 512;
/** A slice that took this many milliseconds has delayed the rest of the node. */
const OVERRUN_MS = 4 * SLICE_MS;

export class Dispatcher {
  declare private readonly kernel: Kernel;
  /** The run queue: actors that have messages or signals. */
  private readonly queue = new Queue<Cell>();
  /** The actors that run protocol cores. */
  private readonly protocols = new Set<Cell>();
  declare readonly close: TurnClose;
  declare private readonly calls: HandlerCalls;
  declare private readonly meter: BatchMeter;
  /** Called after an actor has handled a batch of messages. The inspector sets it while it lists actors. */
  onBatch: ((cell: Cell, messages: number) => void) | undefined = undefined;
  private isScheduled = false;
  /** The host is about to call `runNow`, so scheduling an actor needs no microtask. */
  private isExpected = false;
  /** A recent clock reading to use as the start time of the next turn, or 0. */
  private stamp: Milliseconds = 0;
  declare private readonly streak: Streak;
  /** The last actor of a batch that continues in the next turn, because its async handler is about to settle. */
  private openBatch: Cell | undefined = undefined;
  /** Set while yielding to the event loop. The callbacks run after the next slice. */
  private yielding: (() => void)[] | undefined = undefined;
  private readonly nextSlice = () => {
    if (this.delaysProtocols) this.kernel.host.scope.outside(this.serveProtocols);
    const { yielding } = this;
    this.yielding = undefined;
    this.meter.sliceMessages = 0;
    this.meter.sliceSpent = 0;
    this.stamp = this.kernel.host.clock.now();
    this.runNow();
    if (yielding !== undefined) for (const resume of yielding) resume();
  };

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.close = new TurnClose(kernel);
    this.calls = new HandlerCalls(kernel, new SuspensionPool(this.fulfil, this.settle));
    this.streak = new Streak(kernel.host.turns, () => this.endBatch());
    this.meter = new BatchMeter(kernel, this.streak);
  }

  /** Whether a turn is in progress. Outbound messages are flushed when it ends. */
  get isServing(): boolean {
    return this.kernel.stats[Stat.Serving] === 1;
  }

  /** The kind of the message whose handler is running. Valid until the handler's first `await`. */
  get kind(): number {
    return this.meter.kind;
  }

  get isIdle(): boolean {
    return this.queue.size === 0;
  }

  /**
   * Saves a clock read by reusing `now` as the start time of the turn that a send may schedule. Call `unstamp` after
   * the send.
   */
  stampTurn(now: Milliseconds): Milliseconds {
    if (!this.isScheduled) this.stamp = now;
    return now;
  }

  /** The start time of the current batch. */
  get batchTime(): Milliseconds {
    return this.meter.lastClockRead;
  }

  /** An approximate current time, read once per batch of messages or of inbound frames. */
  get recentTime(): Milliseconds {
    if (this.isServing) return this.meter.lastClockRead;
    if (!this.isExpected) return this.kernel.host.clock.now();
    if (this.stamp === 0) this.stamp = this.kernel.host.clock.now();
    return this.stamp;
  }

  unstamp(): void {
    if (!this.isScheduled) this.stamp = 0;
  }

  /** Whether the slice is used up, so that scheduled actors wait for the next turn of the event loop. */
  get isYielding(): boolean {
    return this.yielding !== undefined;
  }

  /** Whether the node runs protocol cores, and a slow handler has made the slice much too long. */
  get delaysProtocols(): boolean {
    return this.meter.sliceSpent >= OVERRUN_MS && this.protocols.size > 0;
  }

  /** Gives an actor precedence over slow handlers, until the returned function is called. */
  addProtocol(cell: Cell): () => void {
    // In virtual time no handler is slow.
    if (this.kernel.host.turns.whenDrained !== undefined) {
      this.protocols.add(cell);
      this.kernel.stats[CHECKS_CLOCK] = 1;
    }
    return () => void this.protocols.delete(cell);
  }

  /** Returns the promise that the calling handler should await, so that its next part cannot starve the protocols. */
  besideProtocols<T>(promise: Promise<T>): Promise<T> {
    const run = this.protocols.size === 0 ? undefined : this.kernel.current.run();
    return run === undefined || run.of.cell.type.core !== undefined
      ? promise
      : this.kernel.use(TimeSlice).sliced(promise, run);
  }

  /** Runs the protocol cores ahead of their positions in the run queue, for at most one slice each. */
  private readonly serveProtocols = (): void => {
    const { stats, host } = this.kernel;
    this.endBatch();
    stats[Stat.Serving] = 1;
    for (const cell of [...this.protocols]) {
      this.meter.sliceSpent = this.meter.sliceMessages = 0;
      this.meter.lastClockRead = host.clock.now();
      while (cell.depth > 0 && !this.meter.isSliceOver) {
        cell.record();
        if (!cell.isRunnable) break;
        const done = this.runBatch(cell);
        this.onBatch?.(cell, done);
        this.meter.sinceClockRead = done;
        this.meter.readClock(cell);
        if (cell.depth === 0) this.closes();
      }
    }
    this.closes();
    stats[Stat.Serving] = 0;
    host.transport.flush();
  };

  /** Adds an actor to the run queue. The caller sets its `Scheduled` flag. */
  schedule(cell: Cell): void {
    this.queue.push(cell);
    if (this.isScheduled) return;
    this.isScheduled = true;
    if (this.meter.isSliceOver) return this.yield();
    if (this.stamp === 0) this.stamp = this.kernel.host.clock.now();
    if (!this.isExpected) this.kernel.host.turns.soon(this.runNow);
  }

  /**
   * Fires timers and moves the actors that they wake to the front of the run queue, so that timers stay punctual under
   * load. No further actors are promoted until the others have had an equal amount of time.
   */
  readonly whileDue = (fire: () => void): void => {
    const { queue } = this;
    const waiting = queue.size;
    // No actor was waiting, so none is owed time.
    if (waiting === 0) this.meter.ahead = 0;
    try {
      this.kernel.host.scope.outside(fire);
    } finally {
      if (waiting > 0 && queue.size > waiting && this.meter.due === 0 && this.meter.ahead === 0) {
        this.meter.due = queue.size - waiting;
        this.meter.batch = 1;
        queue.promote(this.meter.due);
      }
    }
  };

  /** Announces that the host is starting a task that ends with `runNow`. `now` is the current time, or 0 if unknown. */
  expectRun(now: Milliseconds): void {
    this.isExpected = true;
    if (!this.isScheduled) this.stamp = now;
  }

  /**
   * Runs a turn: handles a batch of messages for each scheduled actor until the queue is empty or the slice is used up.
   * Does nothing while yielding. Called from a microtask or by the host.
   */
  readonly runNow = (): void => {
    this.isExpected = false;
    if (!this.isScheduled || this.yielding !== undefined) return this.unstamp();
    this.kernel.host.scope.outside(this.turn);
  };

  /** This and `runBatch` are closures for the same reason as `HandlerCalls.call`. */
  private readonly turn = (): void => {
    const { kernel, queue } = this;
    const { stats, host } = kernel;
    (stats[Stat.Turns] as number)++;
    let cell = this.openBatch;
    let isOver = false;
    let next = this.runNow;
    if (cell === undefined) {
      // If several actors are queued, sending or decoding their messages took time that must not be charged to them.
      this.meter.lastClockRead = queue.size > 1 ? host.clock.now() : this.stamp;
      this.meter.sinceClockRead = 0;
    } else {
      this.openBatch = undefined;
      isOver = this.meter.isSliceOver;
    }
    this.stamp = 0;
    stats[Stat.Serving] = 1;
    while (!isOver && (queue.size > 0 || this.closes())) {
      cell = queue.shift();
      // Snapshots must record the actor before it runs.
      cell.record();
      const done = cell.isRunnable ? this.runBatch(cell) : 0;
      if (cell.isRunnable && (cell.depth > 0 || (cell.flags & Flag.Urgent) !== 0)) queue.push(cell);
      else cell.flags &= ~Flag.Scheduled;
      // A promoted actor was stopped or paused before its turn. Do not count the next actor as promoted.
      if (done === 0 && this.meter.due > 0) this.meter.due--;
      if (this.onBatch !== undefined) this.onBatch(cell, done);
      this.meter.sliceMessages += done;
      this.meter.sinceClockRead += done;
      if (this.meter.sinceClockRead >= this.meter.batch) isOver = this.meter.readClock(cell);
      if (stats[CHECKS_CLOCK] !== 0 && this.mayComputeInMicrotask(cell)) {
        next = this.afterMicrotask;
        break;
      }
    }
    if (isOver) this.closes();
    stats[Stat.Serving] = 0;
    // Flush before reading the clock, because other nodes are waiting.
    host.transport.flush();
    if (this.streak.isEstablished && !isOver && this.hasMailBehindHandler) this.openBatch = cell;
    else if (this.meter.sinceClockRead > 0) this.meter.readClock(cell as Cell);
    this.isScheduled = queue.size > 0;
    if (!this.isScheduled) return;
    this.stamp = this.meter.lastClockRead;
    if (isOver) this.yield();
    else host.turns.soon(next);
  };

  /** Whether an async handler has just started on a node with protocols, and more actors are waiting to run. */
  private mayComputeInMicrotask({ flags, type }: Cell): boolean {
    return (flags & Flag.Suspended) !== 0 && this.queue.size > 0 && this.protocols.size > 0 && type.core === undefined;
  }

  /** Charges the slice with the time since the last turn, and continues. */
  private readonly afterMicrotask = (): void => {
    if (!this.isScheduled || this.yielding !== undefined) return;
    this.endBatch();
    this.stamp = this.kernel.host.clock.now();
    this.meter.sliceSpent += this.stamp - this.meter.lastClockRead;
    this.meter.lastClockRead = this.stamp;
    if (this.meter.isSliceOver) this.yield();
    else this.runNow();
  };

  /** Handles a batch of one actor's messages, and returns their number. */
  private readonly runBatch = (cell: Cell): number => {
    const { kernel } = this;
    const { stats } = kernel;
    // Allocate a new object each time: storing young values in an old one would trigger the GC's write barrier.
    const taken = new Taken();
    const enough = (stats[Stat.Enqueued] as number) + SENT_MAX;
    let done = 0;
    this.setRunning(cell);
    try {
      while (done < this.meter.batch && cell.take(taken)) {
        done++;
        this.meter.kind = taken.kind;
        this.calls.handle(cell, taken.kind, taken.payload, taken.origin);
        if (stats[CHECKS_CLOCK] !== 0 && done < this.meter.batch) this.checkClock(cell);
        if ((cell.flags & ~UNEVENTFUL) !== 0) break;
        if ((stats[Stat.Enqueued] as number) > enough) {
          this.meter.sinceClockRead = this.meter.batch;
          break;
        }
      }
    } catch (error) {
      // This is a runtime error, since `call` catches handler errors. Keep serving the other actors.
      this.setRunning(undefined);
      kernel.lifecycle.broken(cell, error);
    }
    this.setRunning(undefined);
    if (cell.more !== undefined) kernel.admission.release(cell);
    return done;
  };

  /** Ends the batch if its messages have become slow. */
  private checkClock(cell: Cell): void {
    const { stats, host } = this.kernel;
    if (this.protocols.size === 0) stats[CHECKS_CLOCK] = 0;
    if (cell.type.core === undefined && host.clock.now() - this.meter.lastClockRead >= SLICE_MS) this.takesLong();
  }

  private setRunning(cell: Cell | undefined): void {
    this.kernel.running = cell;
    this.kernel.onStack = cell;
  }

  /** Ends the current actor's batch early. Call it when a message is slow and more like it follow. */
  takesLong(): void {
    this.meter.batch = 1;
  }

  /** Runs the end-of-turn tasks. @returns whether they scheduled any actors */
  private closes(): boolean {
    if (this.close.isEmpty) return false;
    const took = this.close.run();
    // Charge the time to the slice, but not to any message.
    this.meter.lastClockRead += took;
    this.meter.sliceSpent += took;
    return this.queue.size > 0;
  }

  private yield(): void {
    this.yielding = [];
    this.kernel.host.turns.later(this.nextSlice);
  }

  /**
   * Resolves immediately, or after the next slice if the dispatcher is yielding. A program that creates work in a
   * microtask loop waits here. Otherwise the event loop, and so the next slice, would not run until its loop ended.
   */
  afterYield<T>(value: T): Promise<T> {
    const { yielding } = this;
    return yielding === undefined
      ? Promise.resolve(value)
      : new Promise((resolve) => yielding.push(() => resolve(value)));
  }

  /** Whether one of the last two handlers that suspended has a message waiting behind it. */
  private get hasMailBehindHandler(): boolean {
    const { last } = this.kernel.suspended;
    return last !== undefined && (last.cell.depth > 0 || (last.previous?.cell.depth ?? 0) > 0);
  }

  /** Reads the clock for a batch that the last turn left open. */
  private endBatch(): void {
    const cell = this.openBatch;
    this.openBatch = undefined;
    if (cell !== undefined && this.meter.sinceClockRead > 0) this.meter.readClock(cell);
  }

  /**
   * The fast path of `settle`. It applies to a tell in an open batch, if its handler has requested nothing from the
   * runtime and its actor is the only one that can run.
   */
  private readonly fulfil = (suspension: Suspension, value: unknown): void => {
    const { kernel } = this;
    const { ctx, cell } = suspension;
    const isRoutine =
      this.openBatch !== undefined &&
      !this.isScheduled &&
      !this.meter.isSliceOver &&
      suspension.since < 0 &&
      suspension.askRequest === undefined &&
      suspension.next?.next === undefined &&
      cell.flags === (kernel.marks | Flag.Suspended) &&
      cell.depth > 0 &&
      cell.more?.idle === undefined &&
      ctx.held === undefined &&
      !ctx.revoked;
    if (!isRoutine) return this.settle(suspension, false, value);
    cell.ended(suspension.kind);
    this.calls.release(suspension);
    ctx.end();
    this.continueBatch(cell);
  };

  /** Handles an actor's next message without the run queue. If that leaves any other work, `turn` takes over. */
  private readonly continueBatch = (cell: Cell): void => {
    const { kernel } = this;
    const { stats } = kernel;
    const taken = new Taken();
    const enough = (stats[Stat.Enqueued] as number) + SENT_MAX;
    cell.take(taken);
    cell.flags |= Flag.Scheduled;
    this.isScheduled = true;
    this.openBatch = cell;
    (stats[Stat.Turns] as number)++;
    stats[Stat.Serving] = 1;
    this.setRunning(cell);
    try {
      this.meter.kind = taken.kind;
      this.calls.handle(cell, taken.kind, taken.payload, taken.origin);
    } catch (error) {
      this.setRunning(undefined);
      kernel.lifecycle.broken(cell, error);
    }
    this.setRunning(undefined);
    if (cell.more !== undefined) kernel.admission.release(cell);
    cell.flags &= ~Flag.Scheduled;
    if (this.onBatch !== undefined) this.onBatch(cell, 1);
    this.meter.sliceMessages++;
    if (stats[CHECKS_CLOCK] !== 0) this.checkClock(cell);
    const hasReadClock = ++this.meter.sinceClockRead >= this.meter.batch || (stats[Stat.Enqueued] as number) > enough;
    if (hasReadClock) this.meter.readClock(cell);
    if (hasReadClock || cell.isRunnable || this.queue.size > 0 || !this.close.isEmpty || !this.hasMailBehindHandler) {
      cell.wake();
      return this.turn();
    }
    stats[Stat.Serving] = 0;
    this.isScheduled = false;
    kernel.host.transport.flush();
  };

  /** Finishes the message of a suspended handler whose promise has settled, and lets the actor take its next one. */
  private readonly settle = (suspension: Suspension, hasFailed: boolean, value: unknown): void => {
    const { kernel } = this;
    const { ctx, cell, kind, askRequest } = suspension;
    if (ctx.revoked) {
      (kernel.stats[Stat.Revoked] as number)++;
      return;
    }
    cell.record();
    cell.ended(kind);
    // The turns of many actors are better shared, and a local caller is about to run code that is not a handler's.
    const isInStreak = cell.depth > 0 && suspension.next?.next === undefined && askRequest?.local === undefined;
    if (!isInStreak) this.endBatch();
    const now = this.openBatch === undefined ? kernel.host.clock.now() : this.meter.lastClockRead;
    const took = suspension.since < 0 ? 0 : now - suspension.since;
    if (isInStreak && took < QUICK_MS) this.streak.extend();
    else if (cell.depth > 0 || !this.isScheduled) this.streak.end();
    // The handler may have computed after an `await`. If it only waited, the extra yield costs little.
    if (took >= QUICK_MS && cell.depth > 0 && kernel.host.turns.whenDrained !== undefined)
      this.meter.sliceSpent += took;
    if (took > kernel.options.slowHandler) kernel.observers.slow(cell, took, 1, 'elapsed', kindName(cell, kind));
    this.calls.finish(suspension, hasFailed, value);
    this.resume(cell, now);
  };

  /** Schedules an actor whose handler has settled. During a streak, it runs the next turn without a microtask. */
  private resume(cell: Cell, now: Milliseconds): void {
    const { isEstablished } = this.streak;
    const isWaiting = cell.depth > 0 && cell.isRunnable && (cell.flags & Flag.Scheduled) === 0;
    if (isEstablished && isWaiting && !this.isScheduled && !this.meter.isSliceOver) {
      cell.flags |= Flag.Scheduled;
      this.queue.push(cell);
      this.isScheduled = true;
      this.stamp = now;
      // The async context is empty already: it is that of the turn that suspended the handler.
      return this.turn();
    }
    if (!isEstablished || !this.isScheduled) this.endBatch();
    // The turn that this schedules starts now, so it needs no clock reading of its own.
    this.stampTurn(Math.max(now, this.meter.lastClockRead));
    cell.wake();
    this.unstamp();
  }
}
