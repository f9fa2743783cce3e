/**
 * Runs a node's actors from a run queue without starving the event loop.
 *
 * A turn starts in a microtask. After a slice (a limit on messages and on time), the dispatcher yields with an
 * immediate so that timers and I/O can run. Turns and timers run in an empty async context, because they do work for
 * many callers.
 *
 *     Idle ⇄ Active ⇄ Yielding
 *
 * The dispatcher decides which actor runs next. `BatchRunner` handles that actor's messages, `BatchMeter` decides when
 * a batch or a slice is over, and `Settlement` finishes async handlers.
 */

import { assert } from '@troupe/protocol';
import { type Cell, Flag } from '../cell/cell.ts';
import { Queue } from '../collections/queue.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { CHECKS_CLOCK, Stat } from '../kernel/stats.ts';
import { BatchMeter } from './batch-meter.ts';
import { BatchRunner, SENT_MAX } from './batch-runner.ts';
import { ProtocolActors } from './protocol-actors.ts';
import { Settlement } from './settlement.ts';
import { TurnClose } from './turn-close.ts';

const Phase = {
  /** The run queue is empty. */
  Idle: 0,
  /** A turn is in progress, or starts before the event loop continues. */
  Active: 1,
  /** The slice is used up, and the run queue waits for the event loop. */
  Yielding: 2,
} as const;
type Phase = (typeof Phase)[keyof typeof Phase];

export class Dispatcher {
  declare private readonly kernel: Kernel;
  declare private readonly meter: BatchMeter;
  declare private readonly runner: BatchRunner;
  declare readonly protocols: ProtocolActors;
  declare readonly close: TurnClose;
  /** Called after an actor has handled a batch of messages. The inspector sets it while it lists actors. */
  onBatch: ((cell: Cell, messages: number) => void) | undefined = undefined;
  /** The run queue: actors that have messages or signals. */
  private readonly queue = new Queue<Cell>();
  private phase: Phase = Phase.Idle;
  /** The host is about to call `runNow`, so scheduling an actor needs no microtask. */
  private isExpected = false;
  /** A recent clock reading to use as the start time of the next turn, or 0. */
  private stamp: Milliseconds = 0;
  private readonly afterNextSlice: (() => void)[] = [];

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.meter = new BatchMeter(kernel);
    this.runner = new BatchRunner(kernel, this.meter, new Settlement(kernel, this.meter).calls.handle);
    this.protocols = new ProtocolActors(kernel);
    this.close = new TurnClose(kernel);
  }

  /** Whether a turn is in progress. Outbound messages are flushed when it ends. */
  get isServing(): boolean {
    return this.kernel.stats[Stat.Serving] === 1;
  }

  /** Whether no actor waits for its turn. */
  get isIdle(): boolean {
    return this.queue.size === 0;
  }

  /** Whether a turn is in progress or will follow. */
  get isScheduled(): boolean {
    return this.phase !== Phase.Idle;
  }

  get isYielding(): boolean {
    return this.phase === Phase.Yielding;
  }

  /** Whether an actor can run immediately, without overtaking another actor or exceeding the slice. */
  get canRunInline(): boolean {
    return this.phase === Phase.Idle && !this.meter.isSliceOver;
  }

  /** Whether the node runs protocol cores, and a slow handler has made the slice much too long. */
  get delaysProtocols(): boolean {
    return this.meter.hasOverrun && !this.protocols.isEmpty;
  }

  /** The kind of the message whose handler is running. Valid until the handler's first `await`. */
  get kind(): number {
    return this.runner.kind;
  }

  /** The start time of the current batch. */
  get batchTime(): Milliseconds {
    return this.meter.batchTime;
  }

  /** An approximate current time, read once per batch of messages or of inbound frames. */
  get recentTime(): Milliseconds {
    if (this.isServing) return this.meter.batchTime;
    if (!this.isExpected) return this.kernel.host.clock.now();
    if (this.stamp === 0) this.stamp = this.kernel.host.clock.now();
    return this.stamp;
  }

  /**
   * Saves a clock read by reusing `now` as the start time of the turn that a send may schedule. Call `unstamp` after
   * the send.
   */
  stampTurn(now: Milliseconds): Milliseconds {
    if (this.phase === Phase.Idle) this.stamp = now;
    return now;
  }

  unstamp(): void {
    if (this.phase === Phase.Idle) this.stamp = 0;
  }

  /** Ends the current actor's batch early. Call it when a message is slow and more like it follow. */
  takesLong(): void {
    this.meter.shrinkBatch();
  }

  /** Adds an actor to the run queue. The caller sets its `Scheduled` flag. */
  schedule(cell: Cell): void {
    this.queue.push(cell);
    if (this.phase === Phase.Idle) this.scheduleTurn();
  }

  /**
   * Fires timers and moves the actors that they wake to the front of the run queue, so that timers stay punctual under
   * load. No further actors are promoted until the others have had an equal amount of time.
   */
  readonly whileDue = (fire: () => void): void => {
    const { queue, meter } = this;
    const waiting = queue.size;
    if (waiting === 0) meter.clearOwedTime();
    try {
      this.kernel.host.scope.outside(fire);
    } finally {
      const woken = queue.size - waiting;
      if (waiting > 0 && woken > 0 && meter.promote(woken)) queue.promote(woken);
    }
  };

  /** Announces that the host is starting a task that ends with `runNow`. `now` is the current time, or 0 if unknown. */
  expectRun(now: Milliseconds): void {
    this.isExpected = true;
    this.stampTurn(now);
  }

  /**
   * Runs a turn: handles a batch of messages for each scheduled actor until the queue is empty or the slice is used up.
   * Does nothing while yielding. Called from a microtask or by the host.
   */
  readonly runNow = (): void => {
    this.isExpected = false;
    if (this.phase === Phase.Active) this.kernel.host.scope.outside(this.turn);
    else this.unstamp();
  };

  /**
   * Resolves immediately, or after the next slice if the dispatcher is yielding. A program that creates work in a
   * microtask loop waits here. Otherwise the event loop, and so the next slice, would not run until its loop ended.
   */
  afterYield<T>(value: T): Promise<T> {
    return this.isYielding
      ? new Promise((resolve) => this.afterNextSlice.push(() => resolve(value)))
      : Promise.resolve(value);
  }

  /** Schedules an actor whose handler has settled. During a streak, it runs the next turn without a microtask. */
  resume(cell: Cell, now: Milliseconds): void {
    const { isEstablished } = this.meter.streak;
    if (isEstablished && this.canRunInline && cell.depth > 0 && cell.isRunnable) {
      this.activateFor(cell);
      this.queue.push(cell);
      this.stamp = now;
      // The async context is empty already: it is that of the turn that suspended the handler.
      return this.turn();
    }
    if (!isEstablished || this.phase === Phase.Idle) this.meter.endOpenBatch();
    // The turn that this schedules starts now, so it needs no clock reading of its own.
    this.stampTurn(Math.max(now, this.meter.batchTime));
    cell.wake();
    this.unstamp();
  }

  /** Adds an actor's next message to the open batch, without the run queue. If other work is left, `turn` takes over. */
  readonly continueBatch = (cell: Cell): void => {
    const { meter } = this;
    const { stats, host } = this.kernel;
    const enough = (stats[Stat.Enqueued] as number) + SENT_MAX;
    this.activateFor(cell);
    meter.keepBatchOpen(cell);
    (stats[Stat.Turns] as number)++;
    stats[Stat.Serving] = 1;
    this.runner.run(cell, true);
    cell.flags &= ~Flag.Scheduled;
    if (this.onBatch !== undefined) this.onBatch(cell, 1);
    const isFull = meter.count(1) || (stats[Stat.Enqueued] as number) > enough;
    if (isFull) meter.readClock(cell);
    const hasOtherWork = cell.isRunnable || this.queue.size > 0 || !this.close.isEmpty;
    if (isFull || hasOtherWork || !this.hasMailBehindHandler) {
      cell.wake();
      return this.turn();
    }
    stats[Stat.Serving] = 0;
    this.changePhase(Phase.Active, Phase.Idle);
    host.transport.flush();
  };

  private changePhase(from: Phase, to: Phase): void {
    assert(this.phase === from, 'the dispatcher to be in the phase that it leaves');
    this.phase = to;
  }

  private activateFor(cell: Cell): void {
    assert((cell.flags & Flag.Scheduled) === 0, 'an idle dispatcher to have no scheduled actor');
    this.changePhase(Phase.Idle, Phase.Active);
    cell.flags |= Flag.Scheduled;
  }

  private scheduleTurn(): void {
    this.changePhase(Phase.Idle, Phase.Active);
    if (this.meter.isSliceOver) return this.yield();
    if (this.stamp === 0) this.stamp = this.kernel.host.clock.now();
    if (!this.isExpected) this.kernel.host.turns.soon(this.runNow);
  }

  /**
   * It is a closure for the same reason as `HandlerCalls.call`. Further calls here can use up V8's inlining budget
   * before `runner.run` is inlined: check the benchmark `local/ping-pong`.
   */
  private readonly turn = (): void => {
    const { queue, meter } = this;
    const { stats, host } = this.kernel;
    (stats[Stat.Turns] as number)++;
    let cell = meter.resumeBatch();
    let isOver = false;
    let next = this.runNow;
    // If several actors are queued, sending or decoding their messages took time that must not be charged to them.
    if (cell === undefined) meter.beginBatch(queue.size > 1 ? host.clock.now() : this.stamp);
    else isOver = meter.isSliceOver;
    this.stamp = 0;
    stats[Stat.Serving] = 1;
    while (!isOver && (queue.size > 0 || this.closes())) {
      cell = queue.shift();
      // Snapshots must record the actor before it runs.
      cell.record();
      const done = cell.isRunnable ? this.runner.run(cell, false) : 0;
      if (cell.isRunnable && (cell.depth > 0 || (cell.flags & Flag.Urgent) !== 0)) queue.push(cell);
      else cell.flags &= ~Flag.Scheduled;
      if (this.onBatch !== undefined) this.onBatch(cell, done);
      if (meter.count(done)) isOver = meter.readClock(cell);
      if (stats[CHECKS_CLOCK] !== 0 && queue.size > 0 && this.protocols.mayBeDelayedBy(cell)) {
        next = this.afterMicrotask;
        break;
      }
    }
    this.endTurn(cell, isOver, next);
  };

  /** Flushes outbound messages, and schedules `next` if actors are still waiting. */
  private readonly endTurn = (last: Cell | undefined, isOver: boolean, next: () => void): void => {
    const { queue, meter } = this;
    const { stats, host } = this.kernel;
    if (isOver) this.closes();
    stats[Stat.Serving] = 0;
    // Flush before reading the clock, because other nodes are waiting.
    host.transport.flush();
    if (meter.streak.isEstablished && !isOver && this.hasMailBehindHandler) meter.keepBatchOpen(last);
    else meter.endBatch(last);
    if (queue.size === 0) return this.changePhase(Phase.Active, Phase.Idle);
    this.stamp = meter.batchTime;
    if (isOver) this.yield();
    else host.turns.soon(next);
  };

  /** Charges the slice with the time since the last turn, and continues. */
  private readonly afterMicrotask = (): void => {
    if (this.phase !== Phase.Active) return;
    this.meter.endOpenBatch();
    this.stamp = this.kernel.host.clock.now();
    this.meter.skip(this.stamp - this.meter.batchTime);
    if (this.meter.isSliceOver) this.yield();
    else this.runNow();
  };

  private yield(): void {
    this.changePhase(Phase.Active, Phase.Yielding);
    this.kernel.host.turns.later(this.nextSlice);
  }

  private readonly nextSlice = (): void => {
    if (this.delaysProtocols) this.kernel.host.scope.outside(this.serveProtocols);
    const waiting = this.afterNextSlice.splice(0);
    this.changePhase(Phase.Yielding, Phase.Active);
    this.meter.beginSlice();
    this.stamp = this.kernel.host.clock.now();
    this.runNow();
    for (const resume of waiting) resume();
  };

  /** Runs the protocol cores ahead of their positions in the run queue, for at most one slice each. */
  private readonly serveProtocols = (): void => {
    const { meter } = this;
    const { stats, host } = this.kernel;
    meter.endOpenBatch();
    stats[Stat.Serving] = 1;
    for (const cell of this.protocols.all()) {
      meter.beginSlice();
      meter.beginBatch(host.clock.now());
      while (cell.depth > 0 && !meter.isSliceOver) {
        cell.record();
        if (!cell.isRunnable) break;
        const done = this.runner.run(cell, false);
        this.onBatch?.(cell, done);
        meter.count(done);
        meter.readClock(cell);
        if (cell.depth === 0) this.closes();
      }
    }
    this.closes();
    stats[Stat.Serving] = 0;
    host.transport.flush();
  };

  /** Runs the end-of-turn tasks. @returns whether they scheduled any actors */
  private closes(): boolean {
    if (this.close.isEmpty) return false;
    this.meter.skip(this.close.run());
    return this.queue.size > 0;
  }

  /** Whether one of the last two handlers that suspended has a message waiting behind it. */
  private get hasMailBehindHandler(): boolean {
    const { last } = this.kernel.suspended;
    return last !== undefined && (last.cell.depth > 0 || (last.previous?.cell.depth ?? 0) > 0);
  }
}
