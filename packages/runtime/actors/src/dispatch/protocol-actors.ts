/**
 * The actors that run protocol cores, which have timeouts to keep. On their nodes the clock is read after every message
 * of another actor, and they run first after a slow handler. Async handlers start one at a time there, and continue in
 * slices after an ask.
 */

import { type Cell, Flag } from '../cell/cell.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { CHECKS_CLOCK } from '../kernel/stats.ts';
import { TimeSlice } from './time-slice.ts';

export class ProtocolActors {
  declare private readonly kernel: Kernel;
  private readonly cells = new Set<Cell>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  get isEmpty(): boolean {
    return this.cells.size === 0;
  }

  all(): Cell[] {
    return [...this.cells];
  }

  /** Gives an actor precedence over slow handlers, until the returned function is called. */
  add(cell: Cell): () => void {
    // In virtual time no handler is slow.
    if (this.kernel.host.turns.whenDrained !== undefined) {
      this.cells.add(cell);
      this.kernel.stats[CHECKS_CLOCK] = 1;
    }
    return () => void this.cells.delete(cell);
  }

  /** Whether the actor has started an async handler, which may compute in the next microtask. */
  mayBeDelayedBy({ flags, type }: Cell): boolean {
    return (flags & Flag.Suspended) !== 0 && !this.isEmpty && type.core === undefined;
  }

  /** Returns the promise that the calling handler should await, so that its next part cannot starve the protocols. */
  sliced<T>(promise: Promise<T>): Promise<T> {
    const run = this.isEmpty ? undefined : this.kernel.current.run();
    return run === undefined || run.of.cell.type.core !== undefined
      ? promise
      : this.kernel.use(TimeSlice).sliced(promise, run);
  }
}
