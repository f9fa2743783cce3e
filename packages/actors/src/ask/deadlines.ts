/**
 * Deadlines of asks. Those with the same timeout fall due in the order in which they were made,
 * so each timeout has a list, and only its head a timer: an ask that is answered in time costs no timer at all.
 */

import type { Milliseconds } from '../host.ts';
import { optionInvalid } from '../option.ts';
import type { Timer, Timers } from '../timers.ts';
import type { PendingAsk } from './pending-ask.ts';

/** A circle, in which the last stands before the first: each young ask that this old object holds costs the collector's bookkeeping. */
export interface DeadlineList {
  readonly timeout: Milliseconds;
  first: PendingAsk | undefined;
  timer: Timer | undefined;
}

/** Distinct timeouts that get a list; asks with others get timers of their own. */
const LISTS_MAX = 64;
/** Asks that one timer fails: between two of them the event loop may go on. */
const EXPIRED_MAX = 64;

export class Deadlines {
  declare private readonly timers: Timers;
  private readonly lists = new Map<Milliseconds, DeadlineList>();
  private latest: DeadlineList | undefined = undefined;

  constructor(timers: Timers) {
    this.timers = timers;
  }

  /** `now + timeout`, but never after `limit`, where that is still to come (0: none). @throws TROUPE_OPTION_INVALID */
  add(ask: PendingAsk, now: Milliseconds, timeout: Milliseconds, limit: Milliseconds): void {
    if (limit > now && limit < now + timeout) return this.addAlone(ask, limit);
    if (timeout === Number.POSITIVE_INFINITY) return;
    const list = this.latest?.timeout === timeout ? this.latest : this.list(timeout);
    if (list === undefined) return this.addAlone(ask, now + timeout);
    ask.deadline = now + timeout;
    ask.list = list;
    const { first } = list;
    if (first === undefined) list.first = ask;
    else {
      const last = first.previous ?? first;
      ask.previous = last;
      ask.next = first;
      last.next = ask;
      first.previous = ask;
    }
    if (list.timer === undefined) this.arm(list, ask.deadline);
  }

  // Not in `add`: what a closure captures is allocated at each call, whether or not the closure is made.
  private addAlone(ask: PendingAsk, deadline: Milliseconds): void {
    ask.deadline = deadline;
    ask.timer = this.timers.set(deadline, () => ask.timeOut());
  }

  private arm(list: DeadlineList, at: Milliseconds): void {
    list.timer = this.timers.set(at, () => this.expire(list));
  }

  remove(ask: PendingAsk): void {
    const { list, next } = ask;
    ask.list = undefined;
    if (list === undefined) {
      if (ask.timer !== undefined) this.timers.cancel(ask.timer);
      ask.timer = undefined;
    } else if (next === undefined) list.first = undefined;
    else unlink(list, ask, ask.previous as PendingAsk, next);
  }

  private list(timeout: Milliseconds): DeadlineList | undefined {
    let list = this.lists.get(timeout);
    if (list === undefined) {
      if (typeof timeout !== 'number' || !(timeout >= 0))
        throw optionInvalid('timeout', '0 ms or more, or Infinity', timeout);
      if (this.lists.size >= LISTS_MAX) return undefined;
      list = { timeout, first: undefined, timer: undefined };
      this.lists.set(timeout, list);
    }
    this.latest = list;
    return list;
  }

  /**
   * The list's timer stands for its head of the time when it was set, which may be gone since. It stays in its place until the
   * end: who hears of a cancelled ask may ask anew at once, and would set another.
   */
  private expire(list: DeadlineList): void {
    const now = this.timers.now();
    for (let count = 0; count < EXPIRED_MAX; count++) {
      const due = list.first;
      if (due === undefined || due.deadline > now) break;
      this.remove(due);
      due.timeOut();
    }
    if (list.first !== undefined) return this.arm(list, list.first.deadline);
    this.lists.delete(list.timeout);
    if (this.latest === list) this.latest = undefined;
  }
}

function unlink(list: DeadlineList, ask: PendingAsk, previous: PendingAsk, next: PendingAsk): void {
  const isLeftAlone = previous === next;
  previous.next = isLeftAlone ? undefined : next;
  next.previous = isLeftAlone ? undefined : previous;
  if (list.first === ask) list.first = next;
  ask.previous = undefined;
  ask.next = undefined;
}
