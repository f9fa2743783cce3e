/** Shows the watchdog the longest timeout of the running calls, in one of the node's shared counters. */

import type { Milliseconds } from '../host/host.ts';
import type { StatsBlock } from '../kernel/stats.ts';

export class Allowance {
  private readonly stats: StatsBlock;
  private readonly index: number;
  /** The longest timeout, and the number of running calls that have it. Most programs need no more than that. */
  private longest: Milliseconds = 0;
  private calls = 0;
  /** The number of running calls with each shorter timeout. */
  private readonly shorter = new Map<Milliseconds, number>();

  constructor(stats: StatsBlock, index: number) {
    this.stats = stats;
    this.index = index;
  }

  add(timeout: Milliseconds): void {
    if (timeout < this.longest) return void this.shorter.set(timeout, (this.shorter.get(timeout) ?? 0) + 1);
    if (timeout === this.longest) return void this.calls++;
    if (this.calls > 0) this.shorter.set(this.longest, this.calls);
    this.setLongest(timeout, 1);
  }

  remove(timeout: Milliseconds): void {
    const { shorter } = this;
    if (timeout !== this.longest) {
      const calls = (shorter.get(timeout) ?? 0) - 1;
      return void (calls > 0 ? shorter.set(timeout, calls) : shorter.delete(timeout));
    }
    if (--this.calls > 0) return;
    if (shorter.size === 0) return this.setLongest(0, 0);
    const next = shorter.keys().reduce((a, b) => Math.max(a, b));
    this.setLongest(next, shorter.get(next) as number);
    shorter.delete(next);
  }

  private setLongest(timeout: Milliseconds, calls: number): void {
    this.stats[this.index] = this.longest = timeout;
    this.calls = calls;
  }
}
