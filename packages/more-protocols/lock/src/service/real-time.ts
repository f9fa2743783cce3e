/** The host of a handle that has no actor system. */
import { randomInt } from 'node:crypto';
import { inspect } from 'node:util';
import { type Scheduled, TimeHeap } from '@troupe/protocol';
import type { LifetimeHost } from '@troupe/service-kit';
import type { Cancel, LockScheduler } from '../index.ts';

interface Timer extends Scheduled {
  readonly fire: () => void;
}

/**
 * Keeps all timers in a heap behind one Node.js timer. Each lock sets and cancels four timers, and Node.js timers cost
 * too much for that.
 */
export class RealTime implements LockScheduler, LifetimeHost {
  /** The handle has no owner that could end. */
  readonly isEnded = false;
  readonly log: LifetimeHost['log'] = {
    warn: (fields, message) => process.emitWarning(`${message}: ${inspect(fields)}`),
  };
  readonly #timers = new TimeHeap<Timer>();
  #alarm: NodeJS.Timeout | undefined;
  #alarmAt = Number.POSITIVE_INFINITY;
  #isClosed = false;

  now(): number {
    return performance.now();
  }

  after(delay: number, fire: () => void): Cancel {
    const timer: Timer = { at: this.now() + delay, order: 0, heapIndex: -1, fire };
    this.#timers.add(timer.at, timer);
    this.#setAlarm(timer.at);
    return () => {
      if (timer.heapIndex >= 0) this.#timers.remove(timer);
    };
  }

  choose(_label: string, n: number): number {
    return randomInt(n);
  }

  onEnd(): Cancel {
    return () => {};
  }

  /** Stops all timers, including later ones. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#alarm);
  }

  /** The alarm only ever moves to an earlier time. If it rings for a cancelled timer, it is set again. */
  #setAlarm(at: number): void {
    if (at >= this.#alarmAt || this.#isClosed) return;
    clearTimeout(this.#alarm);
    this.#alarmAt = at;
    this.#alarm = setTimeout(() => this.#ring(), Math.max(0, Math.ceil(at - this.now())));
  }

  #ring(): void {
    const now = this.now();
    this.#alarmAt = Number.POSITIVE_INFINITY;
    for (let timer = this.#timers.first; timer !== undefined; timer = this.#timers.first) {
      if (timer.at > now) return this.#setAlarm(timer.at);
      this.#timers.remove(timer);
      timer.fire();
    }
  }
}
