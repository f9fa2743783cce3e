/**
 * Warns about a step of a stream that keeps messages waiting. An error would be wrong: a step that waits for a tell in its
 * own mailbox looks the same as one that waits for I/O.
 *
 * One timer serves all streams of a node, so that neither a step nor a short stream sets its own.
 */

import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Timer } from '../kernel/timers.ts';
import type { Run } from '../lifecycle/incarnation.ts';

/** The parts of a kernel that `SlowSteps` needs. */
export type WatchedKernel = Pick<Kernel, 'observers' | 'options' | 'suspended' | 'timers'>;

export class SlowSteps {
  private readonly kernel: WatchedKernel;
  private readonly reported = new WeakSet<Run>();
  private timer: Timer | undefined = undefined;
  /** Whether the timer fires before a step that begins now would be slow. */
  private isSoon = false;

  constructor(kernel: WatchedKernel) {
    this.kernel = kernel;
  }

  /** Called before each step. */
  onStep(): void {
    if (!this.isSoon) this.checkAfter(this.limit);
  }

  /** Less than the limit for a handler, because steps repeat. */
  private get limit(): Milliseconds {
    return this.kernel.options.slowHandler / 4;
  }

  private checkAfter(delay: Milliseconds): void {
    const { timers } = this.kernel;
    timers.cancel(this.timer);
    this.isSoon = delay <= this.limit;
    this.timer = timers.after(Math.max(1, delay), () => this.check());
  }

  private check(): void {
    const { observers, suspended, timers } = this.kernel;
    const now = timers.now();
    let delay = Number.POSITIVE_INFINITY;
    this.isSoon = false;
    for (let each = suspended.first; each !== undefined; each = each.next) {
      const { cell, ctx, since } = each;
      const { run } = ctx;
      if (run?.stream === undefined || this.reported.has(run)) continue;
      const took = since < 0 ? 0 : now - since;
      // A slow step without a message behind it is checked less and less often.
      if (took < this.limit || cell.depth === 0) delay = Math.min(delay, took < this.limit ? this.limit - took : took);
      else {
        this.reported.add(run);
        observers.blockedByStream(cell, run.stream.name, took, run.stream.holdsActor());
      }
    }
    if (delay !== Number.POSITIVE_INFINITY) this.checkAfter(delay);
  }
}
