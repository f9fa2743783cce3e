/**
 * A kernel's timers: a binary heap driven by a single host alarm. Timers with equal times fire in the order they were
 * set.
 */

import { type Scheduled, TimeHeap } from '@troupe/protocol';
import { optionInvalid } from '../diagnostics/option.ts';
import type { Alarm, Clock, Host, Milliseconds } from '../host/host.ts';

/** How long to fire due timers before yielding to the event loop. 100,000 may be due together. */
const SLICE: Milliseconds = 10;

/** A pending or finished timer of a kernel. */
export interface Timer extends Scheduled {
  fire: () => void;
}

/** A set of timers that share one alarm of the host. */
export class Timers {
  private readonly heap = new TimeHeap<Timer>();
  private readonly alarm: Alarm;
  private readonly clock: Clock;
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
    return this.heap.size;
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
    const timer = { at, order: 0, heapIndex: -1, fire };
    if (this.isClosed) return timer;
    this.heap.add(at, timer);
    this.aim();
    return timer;
  }

  after(delay: Milliseconds, fire: () => void): Timer {
    return this.set(this.clock.now() + delay, fire);
  }

  cancel(timer: Timer | undefined): void {
    if (timer === undefined || timer.heapIndex < 0) return;
    this.heap.remove(timer);
    this.aim();
  }

  /**
   * Reschedules a pending timer, like `cancel` followed by `set`. Postponing a timer leaves the alarm unchanged,
   * because an occasional spurious alarm is cheaper than resetting it each time.
   *
   * @returns false if the timer had already fired or been cancelled
   */
  move(timer: Timer, at: Milliseconds, fire: () => void): boolean {
    if (timer.heapIndex < 0) return false;
    timer.fire = fire;
    this.heap.move(at, timer);
    if ((this.heap.first as Timer).at < this.alarmAt) this.aim();
    return true;
  }

  /** Cancels all timers. Timers set afterwards never fire and do not keep the process alive. */
  close(): void {
    this.clear();
    this.isClosed = true;
  }

  clear(): void {
    this.heap.clear();
    this.alarmAt = Number.POSITIVE_INFINITY;
    this.alarm.clear();
  }

  private ring(): void {
    this.alarmAt = Number.POSITIVE_INFINITY;
    this.isRinging = true;
    const now = this.clock.now();
    try {
      for (let next = this.heap.first; next !== undefined && next.at <= now; next = this.heap.first) {
        this.heap.remove(next);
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
    const next = this.heap.first;
    if (next === undefined) {
      if (this.alarmAt !== Number.POSITIVE_INFINITY) this.alarm.clear();
      this.alarmAt = Number.POSITIVE_INFINITY;
    } else if (next.at !== this.alarmAt) {
      this.alarmAt = next.at;
      this.alarm.set(next.at);
    }
  }
}

/** Resolves when `work` settles or the time is up. It never rejects. */
export function within(
  { timers }: { readonly timers: Timers },
  timeout: Milliseconds,
  work: Promise<unknown>,
): Promise<void> {
  return new Promise((resolve) => {
    const timer = timeout === Number.POSITIVE_INFINITY ? undefined : timers.after(timeout, resolve);
    const settle = (): void => {
      timers.cancel(timer);
      resolve();
    };
    work.then(settle, settle);
  });
}
