/**
 * An actor's own timers: by name, cancelled with the incarnation that set them; what fires is a message to the actor like any other.
 *
 * But one that waits when its timer is cancelled is not handled, as in OTP's gen_statem: an actor that was busy when its time-out
 * fired, and then set it anew, does not hear of the old one.
 */

import type { Postmark } from './causal/postmark.ts';
import { type Cell, HELD } from './cell.ts';
import type { Milliseconds } from './host.ts';
import { Held } from './mailbox/held.ts';
import { optionInvalid } from './option.ts';
import { kindIndex } from './send.ts';
import type { Timer } from './timers.ts';

export interface TimerOptions {
  /** Setting another timer of this name cancels the first. */
  readonly name?: string;
}

interface TimerOrder {
  readonly name: string;
  readonly delay: Milliseconds;
  /** Undefined: it fires once. */
  readonly period: Milliseconds | undefined;
  readonly kind: string;
  readonly payload: unknown;
}

/** One that is set: what is to be known of it besides when it fires. One that fires once stays until that is handled. */
export interface ActorTimer {
  timer: Timer;
  readonly period: Milliseconds | undefined;
  readonly kind: number;
  readonly payload: unknown;
  /** What it told last waits in the mailbox. */
  isWaiting: boolean;
}

/** @throws TROUPE_OPTION_INVALID, TROUPE_UNKNOWN_HANDLER, TROUPE_VALUE_REFUSED */
export function setTimer(cell: Cell, { name, delay, period, kind, payload }: TimerOrder): void {
  if (period !== undefined && !(typeof period === 'number' && period > 0))
    throw optionInvalid('the period of a timer', 'a number of milliseconds above 0', period);
  if (typeof delay !== 'number' || !(delay >= 0)) throw optionInvalid('the delay of a timer', '0 ms or more', delay);
  const index = kindIndex(cell.ref, 'tell', kind);
  const value = cell.kernel.copy(payload, 'payload');
  // Each beat has a copy of this one: so what it shares must be data as well.
  if (period !== undefined) cell.kernel.copy(value, 'payload');
  cancelTimer(cell, name);
  armTimer(cell, name, cell.kernel.timers.now() + delay, period, index, value);
}

/** The payload is the timer's own. */
export function armTimer(
  cell: Cell,
  name: string,
  at: Milliseconds,
  period: Milliseconds | undefined,
  kind: number,
  payload: unknown,
): void {
  const { kernel } = cell;
  const timers = (cell.extra.timers ??= new Map());
  const fire = (): void => {
    cell.record();
    kernel.causality?.recorder?.timer(cell, kind);
    if (period !== undefined) own.timer = kernel.timers.set(nextBeat(own.timer.at, period, kernel.timers.now()), fire);
    const value = period === undefined ? payload : kernel.copy(payload, 'payload');
    const rule = cell.isFull ? cell.mailbox.rules[kind] : undefined;
    // Nobody waits for a beat, so nothing else would bound them; what was set once is bounded by who set it.
    if (period !== undefined && rule === 'block')
      return kernel.deadLetters.add(cell.ref, kind, value, 'overflow', cell);
    const beat = new Beat(cell, kind, name, own);
    // It may take the place of what another has told, and then stands for that too: it can't be taken back.
    if (rule === 'coalesce') beat.end();
    kernel.current.as(cell, () => kernel.tellUnattended(cell, kind | HELD, value, beat));
  };
  const own: ActorTimer = { timer: kernel.timers.set(at, fire), period, kind, payload, isWaiting: false };
  timers.set(name, own);
}

/** What a timer has told its actor. */
export class Beat extends Held {
  override postmark: Postmark | undefined;
  private readonly cell: Cell;
  private readonly name: string;
  private readonly timer: ActorTimer;
  /** No handler has begun, and one may. One that was put aside is the actor's own matter. */
  isWaiting = true;

  constructor(cell: Cell, kind: number, name: string, timer: ActorTimer) {
    super(cell, false);
    this.postmark = cell.kernel.causality?.sendHere(cell, cell, kind);
    this.cell = cell;
    this.name = name;
    this.timer = timer;
    timer.isWaiting = true;
  }

  override get isTakenBack(): boolean {
    return this.isWaiting && !this.isSet;
  }

  override begin(): void {
    this.end();
  }

  override end(): void {
    if (!this.isWaiting) return;
    this.isWaiting = false;
    this.timer.isWaiting = false;
    if (this.timer.period === undefined && this.isSet) this.cell.more?.timers?.delete(this.name);
  }

  private get isSet(): boolean {
    return this.cell.more?.timers?.get(this.name) === this.timer;
  }
}

/** @returns whether there was such a timer, or what it told still waited */
export function cancelTimer(cell: Cell, name: string): boolean {
  const timers = cell.more?.timers;
  const timer = timers?.get(name);
  if (timer === undefined) return false;
  timers?.delete(name);
  cell.kernel.timers.cancel(timer.timer);
  return true;
}

export function cancelTimers(cell: Cell): void {
  const timers = cell.more?.timers;
  if (timers === undefined) return;
  for (const { timer } of timers.values()) cell.kernel.timers.cancel(timer);
  timers.clear();
}

/** The first beat of the period after now, counted from `at`: periods that were missed are skipped. */
const nextBeat = (at: Milliseconds, period: Milliseconds, now: Milliseconds): Milliseconds =>
  at + (Math.floor((now - at) / period) + 1) * period;
