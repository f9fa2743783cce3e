/**
 * A kernel's timers: a binary heap driven by a single host alarm. Timers with equal times fire in the order they were
 * set.
 */

import type { Alarm, Clock, Host, Milliseconds } from './host.ts';
import { optionInvalid } from './option.ts';

/** How long to fire due timers before yielding to the event loop. 100,000 may be due together. */
const SLICE: Milliseconds = 10;

export class Timer {
  at: Milliseconds;
  sequence: number;
  fire: () => void;
  /** The position in the heap, or -1 after the timer has fired or been cancelled. */
  index = -1;

  constructor(at: Milliseconds, sequence: number, fire: () => void) {
    this.at = at;
    this.sequence = sequence;
    this.fire = fire;
  }
}

export class Timers {
  private readonly heap: Timer[] = [];
  private readonly alarm: Alarm;
  private readonly clock: Clock;
  private sequence = 0;
  private alarmAt = Number.POSITIVE_INFINITY;
  private isClosed = false;
  /** True while due timers are firing. The alarm is set once, afterwards. */
  private isRinging = false;

  /** @param whileDue wraps the function that fires all due timers */
  constructor(host: Pick<Host, 'alarm' | 'clock'>, whileDue: (fire: () => void) => void = (fire) => fire()) {
    const ring = () => this.ring();
    this.clock = host.clock;
    this.alarm = host.alarm(() => whileDue(ring));
  }

  get size(): number {
    return this.heap.length;
  }

  now(): Milliseconds {
    return this.clock.now();
  }

  /**
   * @throws TROUPE_OPTION_INVALID if `at` is not a number. NaN would stay at the top of the heap and block all other
   * timers.
   */
  set(at: Milliseconds, fire: () => void): Timer {
    if (typeof at !== 'number' || Number.isNaN(at)) throw optionInvalid('the time of a timer', 'milliseconds', at);
    const timer = new Timer(at, this.sequence++, fire);
    if (this.isClosed) return timer;
    timer.index = this.heap.length;
    this.heap.push(timer);
    this.up(timer);
    this.aim();
    return timer;
  }

  after(delay: Milliseconds, fire: () => void): Timer {
    return this.set(this.clock.now() + delay, fire);
  }

  cancel(timer: Timer | undefined): void {
    if (timer === undefined || timer.index < 0) return;
    this.remove(timer);
    this.aim();
  }

  /**
   * Reschedules a pending timer, like `cancel` followed by `set`. Postponing a timer leaves the alarm unchanged,
   * because an occasional spurious alarm is cheaper than resetting it each time.
   *
   * @returns false if the timer had already fired or been cancelled
   */
  move(timer: Timer, at: Milliseconds, fire: () => void): boolean {
    if (timer.index < 0) return false;
    timer.at = at;
    timer.sequence = this.sequence++;
    timer.fire = fire;
    this.up(timer);
    this.down(timer);
    if ((this.heap[0] as Timer).at < this.alarmAt) this.aim();
    return true;
  }

  /** Cancels all timers. Timers set afterwards never fire and do not keep the process alive. */
  close(): void {
    this.clear();
    this.isClosed = true;
  }

  clear(): void {
    for (const timer of this.heap) timer.index = -1;
    this.heap.length = 0;
    this.alarmAt = Number.POSITIVE_INFINITY;
    this.alarm.clear();
  }

  private ring(): void {
    this.alarmAt = Number.POSITIVE_INFINITY;
    this.isRinging = true;
    const now = this.clock.now();
    try {
      for (let next = this.heap[0]; next !== undefined && next.at <= now; next = this.heap[0]) {
        this.remove(next);
        next.fire();
        if (this.clock.now() - now > SLICE) break;
      }
    } finally {
      // Set the alarm even if a timer threw, so that the remaining timers fire.
      this.isRinging = false;
      this.aim();
    }
  }

  private aim(): void {
    if (this.isRinging) return;
    const next = this.heap[0];
    if (next === undefined) {
      if (this.alarmAt !== Number.POSITIVE_INFINITY) this.alarm.clear();
      this.alarmAt = Number.POSITIVE_INFINITY;
    } else if (next.at !== this.alarmAt) {
      this.alarmAt = next.at;
      this.alarm.set(next.at);
    }
  }

  private remove(timer: Timer): void {
    const last = this.heap.pop() as Timer;
    const index = timer.index;
    timer.index = -1;
    if (last === timer) return;
    last.index = index;
    this.heap[index] = last;
    this.up(last);
    this.down(last);
  }

  private up(timer: Timer): void {
    const heap = this.heap;
    while (timer.index > 0) {
      const parent = heap[(timer.index - 1) >> 1] as Timer;
      if (!before(timer, parent)) return;
      this.swap(timer, parent);
    }
  }

  private down(timer: Timer): void {
    const heap = this.heap;
    for (;;) {
      const left = heap[timer.index * 2 + 1];
      const right = heap[timer.index * 2 + 2];
      if (left === undefined) return;
      const least = right !== undefined && before(right, left) ? right : left;
      if (!before(least, timer)) return;
      this.swap(least, timer);
    }
  }

  private swap(a: Timer, b: Timer): void {
    const index = a.index;
    a.index = b.index;
    b.index = index;
    this.heap[a.index] = a;
    this.heap[b.index] = b;
  }
}

const before = (a: Timer, b: Timer): boolean => a.at < b.at || (a.at === b.at && a.sequence < b.sequence);
