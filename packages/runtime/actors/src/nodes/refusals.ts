/**
 * Counts frames that were rejected or dropped. It logs at most one line per second, with the number of suppressed
 * lines, so that a faulty node cannot flood the log.
 */

import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';

const PERIOD: Milliseconds = 1_000;

export class Refusals {
  private readonly kernel: Kernel;
  private loggedAt = Number.NEGATIVE_INFINITY;
  private suppressed = 0;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** Never throws. */
  add(what: string, fields: Readonly<Record<string, unknown>>, counter: Stat = Stat.FramesRefused): void {
    const { stats, host } = this.kernel;
    (stats[counter] as number)++;
    const now = host.clock.now();
    if (now - this.loggedAt < PERIOD) {
      this.suppressed++;
      return;
    }
    host.log.warn({ ...fields, besides: this.suppressed }, `${what} was refused`);
    this.loggedAt = now;
    this.suppressed = 0;
  }
}
