import type { Cancel, Scheduler } from '@troupe/service-kit';
import type { Choose } from './model/run.ts';

const STEPS_PER_INSTANT_MAX = 20_000;

/** A clock that its model advances. Unlike a simulated thread, it never delays a timer, so times can be predicted exactly. */
export class ManualClock implements Scheduler {
  readonly choose: Choose;
  /** Called when everything that is due has happened. */
  onIdle = (): void => {};
  #now: number;
  #timers: { readonly at: number; readonly fire: () => void }[] = [];
  #soon: (() => void)[] = [];
  #steps = 0;

  constructor(choose: Choose) {
    this.choose = choose;
    this.#now = 7_000 * choose('epoch', 3);
  }

  get pendingTimers(): number {
    return this.#timers.length;
  }

  now(): number {
    return this.#now;
  }

  after(delay: number, fire: () => void): Cancel {
    const timer = { at: this.#now + delay, fire };
    this.#timers.splice(this.#timers.findLastIndex(({ at }) => at <= timer.at) + 1, 0, timer);
    return () => {
      this.#timers = this.#timers.filter((each) => each !== timer);
    };
  }

  soon(run: () => void): void {
    this.#soon.push(run);
  }

  advance(delay: number): void {
    for (const end = this.#now + delay; this.#step(end););
  }

  /** Like `advance`, for code that uses promises. `settle` must wait for their reactions. */
  async advanceAsync(delay: number, settle: () => Promise<unknown>): Promise<void> {
    const end = this.#now + delay;
    do await settle();
    while (this.#step(end));
  }

  #step(end: number): boolean {
    if (++this.#steps > STEPS_PER_INSTANT_MAX) throw new Error('The code is in a busy loop.');
    const at = this.#soon.length > 0 ? this.#now : (this.#timers[0]?.at ?? Infinity);
    if (at > this.#now) {
      this.onIdle();
      [this.#now, this.#steps] = [Math.min(at, end), 0];
    }
    if (at <= end) (this.#soon.shift() ?? this.#timers.shift()?.fire)?.();
    return at <= end;
  }
}
