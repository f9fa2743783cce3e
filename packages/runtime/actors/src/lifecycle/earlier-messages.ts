/**
 * The wait of an orderly stop for the messages that were sent before it. A marker at the end of the mailbox separates
 * them from later ones, so handling a message costs nothing extra. The actor runs as usual until it takes the marker,
 * and may fail and restart meanwhile.
 *
 * If earlier messages still depend on work of `ctx.later` at that point, the wait is parked until that work has ended.
 * When the stash is emptied or the actor fails meanwhile, the marker returns to the mailbox.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import type { PendingAsk } from '../ask/pending-ask.ts';
import { TimerMessage } from '../cell/actor-timers.ts';
import { ASK, type Cell, Flag, KIND_MASK } from '../cell/cell.ts';
import { Signal } from '../definition/actor-type.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Timer } from '../kernel/timers.ts';
import { MessageQueue, Taken } from '../mailbox/message-queue.ts';
import type { ActorRef } from '../send/ref.ts';
import { CHILD_DEFAULTS } from '../supervision/policy.ts';

/** The interval at which the wait checks whether the actor is waiting for the caller of the stop. */
const CYCLE_CHECK: Milliseconds = 100;

/** How long the last handler runs before it is interrupted, if the `shutdown` time is unlimited. It may be a loop. */
const HANDLER_MAX = CHILD_DEFAULTS.shutdown as Milliseconds;

export interface WaitOptions {
  /** The part of the actor's `shutdown` time that has already passed. Infinity if its handler has caused the stop. */
  readonly used?: Milliseconds;
  /** The actor that may be waiting for the stop. */
  readonly by?: ActorRef | undefined;
  /** Called if the handler of an earlier tell is still running when the time is up, and then throws or is revoked. */
  readonly onHandlerLost?: () => void;
}

/** What was left of the earlier messages when the actor took the marker. */
interface Parked {
  /** The number of the last call of `ctx.later`. */
  readonly lastCall: number;
  /** The size of the stash. */
  readonly stashed: number;
}

export class EarlierMessages {
  private readonly cell: Cell;
  private readonly since: Milliseconds;
  private readonly onEnd: (unhandled: number) => void;
  private readonly onHandlerLost: (() => void) | undefined;
  /** The longest wait. It applies if the `shutdown` time is unlimited and only the running handler is awaited. */
  private readonly timeMax: Milliseconds;
  /** Whether the handler that was running at the start is still running. */
  private isSameHandler: boolean;
  /** Set while the marker is not in the mailbox. */
  private parked: Parked | undefined = undefined;
  /** The number of earlier tells whose work was cancelled because their incarnation ended. */
  private cancelled = 0;
  private timer: Timer | undefined = undefined;
  private cycleTimer: Timer | undefined = undefined;

  /**
   * Calls `onEnd` when the actor has handled its current messages, its time is up or it has stopped. The argument is
   * the number of those tells that it has not handled. Asks do not count, because their callers get an error.
   */
  static wait(cell: Cell, options: WaitOptions, onEnd: (unhandled: number) => void): void {
    const time = timeLeft(cell, options.used ?? 0);
    const hasMessages = cell.waiting(cell.depth).some((each) => isSent(cell, each)) || awaitsWork(cell);
    const timeMax = hasMessages || Number.isFinite(time) ? Number.POSITIVE_INFINITY : HANDLER_MAX;
    if (time > 0 && (hasMessages || mustFinish(cell, Math.min(time, timeMax))))
      new EarlierMessages(cell, options, timeMax, onEnd);
    else {
      if (options.used !== Number.POSITIVE_INFINITY) watchHandler(cell, options.onHandlerLost);
      onEnd(unhandledTells(cell));
    }
  }

  private constructor(
    cell: Cell,
    { used = 0, by, onHandlerLost }: WaitOptions,
    timeMax: Milliseconds,
    onEnd: (unhandled: number) => void,
  ) {
    const { timers, lifecycle } = cell.kernel;
    const cold = cell.ensureCold();
    this.cell = cell;
    this.since = timers.now() - used;
    this.timeMax = timeMax;
    this.onEnd = onEnd;
    this.onHandlerLost = onHandlerLost;
    this.isSameHandler = cell.isBusy;
    if (cell.isBusy)
      (cold.idle ??= []).push(() => {
        this.isSameHandler = false;
        cold.isOverdue = false;
      });
    (cold.earlier ??= new Set()).add(this);
    cell.signalBehind(Signal.Step, this.marker);
    lifecycle.limits.add(this.measure);
    this.measure();
    if (by !== undefined) this.watchCycle(by, undefined);
  }

  /** Ends the wait because the actor is stopping for another reason. Call it before the mailbox is emptied. */
  abandon(): void {
    const unhandled = this.cutShort();
    (this.cell.ensureCold().ends ??= new Set()).add(() => this.onEnd(unhandled));
  }

  /** Called when the stashed messages have moved to the front of the mailbox. */
  onUnstashed(): void {
    if (this.parked !== undefined && this.parked.stashed > 0) this.unpark(this.parked.stashed);
  }

  /** Called when the incarnation begins to end, before its work is cancelled. */
  onEnding(): void {
    const { parked } = this;
    this.cancelled += this.cell.cold?.later?.countTells(parked?.lastCall) ?? 0;
    if (parked !== undefined) this.unpark(0);
  }

  private readonly marker = (): void => {
    const { cold } = this.cell;
    if (!cold?.earlier?.has(this)) return;
    this.parked = { lastCall: cold.later?.calls ?? 0, stashed: cold.stash?.size ?? 0 };
    this.checkWork(this.parked);
  };

  private checkWork(parked: Parked): void {
    const { cell } = this;
    if (this.parked !== parked || !cell.cold?.earlier?.has(this)) return;
    // A signal follows the `done` callbacks, and stays ahead of later messages.
    if (!awaitsWork(cell, parked)) this.onEnd(this.close());
    else cell.cold.later?.afterNextWork(() => cell.signal(Signal.Step, () => this.checkWork(parked)));
  }

  /** Puts the marker back into the mailbox, behind the first `ahead` messages. */
  private unpark(ahead: number): void {
    const { cell } = this;
    this.parked = undefined;
    cell.signalBehind(Signal.Step, this.marker);
    cell.ensureCold().lastByKey = undefined;
    const [queue, first, marker] = [cell.whole(), new MessageQueue(), new Taken()];
    const taken = new Taken();
    queue.pop(marker);
    while (first.size < ahead && queue.size > 0) {
      queue.shift(taken);
      first.push(taken.kind, taken.payload, taken.origin);
    }
    first.push(marker.kind, marker.payload, marker.origin);
    queue.prepend(first);
  }

  private readonly measure = (): void => {
    const { timers } = this.cell.kernel;
    timers.cancel(this.timer);
    const used = timers.now() - this.since;
    const time = Math.min(timeLeft(this.cell, used), this.timeMax - used);
    if (time !== Number.POSITIVE_INFINITY) this.timer = timers.after(time, () => this.timeOut());
  };

  private timeOut(): void {
    const { cell } = this;
    const cold = cell.ensureCold();
    cold.hasWaited = true;
    // A handler that nothing can interrupt does not get its time twice.
    cold.isOverdue = this.isSameHandler && cell.ctx?.isInterruptible === false && cell.policy.shutdown !== 'infinity';
    this.onEnd(this.cutShort());
  }

  /** The caller cannot answer an ask while it awaits the stop, so an ask to it that stays open ends the wait. */
  private watchCycle(by: ActorRef, previous: PendingAsk | undefined): void {
    const { probes, timers } = this.cell.kernel;
    this.cycleTimer = timers.after(CYCLE_CHECK, () => {
      const ask = probes.openAsks(this.cell).find(({ target, isLeft }) => target === by && !isLeft);
      if (ask !== undefined && ask === previous) this.onEnd(this.close());
      else this.watchCycle(by, ask);
    });
  }

  /** Like `close`, when the running handler is about to be interrupted. */
  private cutShort(): number {
    if (this.parked === undefined) watchHandler(this.cell, this.onHandlerLost);
    return this.close();
  }

  private close(): number {
    const { cell } = this;
    const { timers, lifecycle } = cell.kernel;
    cell.cold?.earlier?.delete(this);
    timers.cancel(this.timer);
    timers.cancel(this.cycleTimer);
    lifecycle.limits.delete(this.measure);
    const { parked } = this;
    return this.cancelled + (parked === undefined ? unhandledTells(cell, this.marker) : pendingTells(cell, parked));
  }
}

const timeLeft = (cell: Cell, used: Milliseconds): Milliseconds =>
  cell.cold?.hasWaited || used === Number.POSITIVE_INFINITY ? 0 : cell.kernel.timeToEnd(cell.policy, used);

/** Whether a message is a tell or an ask that its sender still expects to be handled. */
const isSent = ({ type }: Cell, { kind, origin }: Taken): boolean =>
  (kind & KIND_MASK) < type.signals &&
  ((kind & ASK) === 0 ? !(origin instanceof TimerMessage) : !(origin as AskRequest).settled);

const isTell = (cell: Cell, message: Taken): boolean => (message.kind & ASK) === 0 && isSent(cell, message);

/**
 * Whether the running handler must be given time. One that sleeps for longer cannot finish anyway. The handler of an ask
 * that has read `ctx.signal` expects to be interrupted, and its caller gets the outcome.
 */
function mustFinish(cell: Cell, time: Milliseconds): boolean {
  const { ctx, kernel } = cell;
  if (ctx !== undefined && ctx.sleeps > 0 && ctx.sleepsUntil > kernel.timers.now() + time) return false;
  const message = running(cell);
  return message !== undefined && (ctx?.hasTakenSignal ? isTell : isSent)(cell, message);
}

/** Watches the tell whose handler the stop interrupts, unless the program has chosen that with `ctx.signal` or `'kill'`. */
function watchHandler(cell: Cell, onLost: (() => void) | undefined): void {
  if ((cell.flags & Flag.Suspended) === 0 || cell.ctx?.hasTakenSignal || cell.policy.shutdown === 'kill') return;
  const message = running(cell);
  if (message === undefined || !isTell(cell, message)) return;
  const cold = cell.ensureCold();
  cold.onHandlerLost = onLost;
  (cold.idle ??= []).unshift(() => (cold.onHandlerLost = undefined));
}

function running(cell: Cell): Taken | undefined {
  const { ctx, kernel } = cell;
  if (!cell.isBusy || ctx === undefined) return undefined;
  const { kind } = ctx.suspended ?? kernel.dispatcher;
  const origin = ctx.askRequest ?? ctx.held;
  // The callbacks of `ctx.later` continue the handler of their message.
  const isCallback = (kind & KIND_MASK) === cell.type.signals + Signal.Later;
  return { kind: isCallback ? kind & ~KIND_MASK : kind, payload: undefined, origin };
}

/** Whether an earlier tell has unfinished work, or is stashed while there is work that may release it. */
function awaitsWork(cell: Cell, parked?: Parked): boolean {
  const later = cell.cold?.later;
  return later !== undefined && !later.isIdle && (later.hasTells(parked?.lastCall) || stashedTells(cell, parked) > 0);
}

function unhandledTells(cell: Cell, marker?: unknown): number {
  let count = pendingTells(cell);
  for (const message of cell.waiting(cell.depth)) {
    if (marker !== undefined && message.payload === marker) break;
    if (isTell(cell, message)) count++;
  }
  return count;
}

/** Counts the earlier tells that have left the mailbox, but are unfinished. */
const pendingTells = (cell: Cell, parked?: Parked): number =>
  stashedTells(cell, parked) + (cell.cold?.later?.countTells(parked?.lastCall) ?? 0);

function stashedTells(cell: Cell, parked: Parked | undefined): number {
  let count = 0;
  let left = parked?.stashed ?? Number.POSITIVE_INFINITY;
  for (const message of cell.cold?.stash?.all() ?? []) {
    if (left-- === 0) break;
    if (isTell(cell, message)) count++;
  }
  return count;
}
