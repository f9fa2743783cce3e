/**
 * Deadlines of asks. Asks with the same timeout expire in creation order, so each timeout value has one list with one
 * timer for its head. An ask that is answered in time needs no timer of its own.
 */

import { mustBeTimeout } from '../diagnostics/option.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Timer, Timers } from '../kernel/timers.ts';
import type { PendingAsk } from './pending-ask.ts';

/**
 * A circular list. It has no `last` field, because storing each young ask in this old object would trigger the GC's
 * write barrier.
 */
export interface DeadlineList {
  readonly timeout: Milliseconds;
  first: PendingAsk | undefined;
  timer: Timer | undefined;
}

/** The most distinct timeouts that get a list. Asks with other timeouts get their own timers. */
const LISTS_MAX = 64;
/** The most asks that one timer callback expires. The event loop can run between callbacks. */
const EXPIRED_MAX = 64;
/** An inherited deadline that is this far away gets its timer only if the next scan of `Probes` finds the ask pending. */
const DISTANT: Milliseconds = 1_000;
/** The timer of such an ask until then. It is never in the heap. */
const DEFERRED: Timer = { at: 0, order: 0, heapIndex: -1, fire: () => {} };

export class Deadlines {
  declare private readonly timers: Timers;
  private readonly lists = new Map<Milliseconds, DeadlineList>();
  private latest: DeadlineList | undefined = undefined;

  constructor(timers: Timers) {
    this.timers = timers;
  }

  /**
   * Sets the deadline to `now + timeout`, capped at `limit` if that is in the future (0 means no limit).
   *
   * @throws TROUPE_OPTION_INVALID
   */
  add(ask: PendingAsk, now: Milliseconds, timeout: Milliseconds, limit: Milliseconds): void {
    if (limit > now && limit < now + timeout) {
      if (limit - now < DISTANT) return this.addAlone(ask, limit);
      ask.deadline = limit;
      ask.timer = DEFERRED;
      return;
    }
    if (timeout === Number.POSITIVE_INFINITY) return;
    const list = this.latest?.timeout === timeout ? this.latest : this.list(timeout);
    if (list === undefined) return this.addAlone(ask, now + timeout, timeout);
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

  /** Sets the timer of a pending ask, if `add` has deferred it. */
  armDeferred(ask: PendingAsk): void {
    if (ask.timer === DEFERRED) this.addAlone(ask, ask.deadline);
  }

  // Separate from `add`, because variables that a closure captures are allocated on every call, even if the closure is
  // not created.
  private addAlone(ask: PendingAsk, deadline: Milliseconds, timeout?: Milliseconds): void {
    ask.deadline = deadline;
    ask.timer = this.timers.set(deadline, () => ask.timeOut(timeout));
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
      mustBeTimeout('timeout', timeout);
      if (this.lists.size >= LISTS_MAX) return undefined;
      list = { timeout, first: undefined, timer: undefined };
      this.lists.set(timeout, list);
    }
    this.latest = list;
    return list;
  }

  /**
   * Expires overdue asks. The timer was set for an earlier head of the list, which may have been answered since.
   * `list.timer` stays set during the loop, because an abort listener may ask again synchronously and would start a
   * second timer.
   */
  private expire(list: DeadlineList): void {
    const now = this.timers.now();
    for (let count = 0; count < EXPIRED_MAX; count++) {
      const due = list.first;
      if (due === undefined || due.deadline > now) break;
      this.remove(due);
      due.timeOut(list.timeout);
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
