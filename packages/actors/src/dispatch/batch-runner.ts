/** Takes messages from an actor's mailbox and handles them. Every message of a node passes through `run`. */

import { type Cell, UNEVENTFUL } from '../cell/cell.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { CHECKS_CLOCK, Stat } from '../kernel/stats.ts';
import { Taken } from '../mailbox/message-queue.ts';
import type { BatchMeter } from './batch-meter.ts';
import type { Handle } from './observed.ts';
import { SLICE_MS } from './time-slice.ts';

/** A batch ends early once it has queued this many local messages, so that their receivers can run. */
export const SENT_MAX = 512;

export class BatchRunner {
  declare private readonly kernel: Kernel;
  declare private readonly meter: BatchMeter;
  declare private readonly handle: Handle;
  /** The kind of the latest message. */
  kind = 0;

  constructor(kernel: Kernel, meter: BatchMeter, handle: Handle) {
    this.kernel = kernel;
    this.meter = meter;
    this.handle = handle;
  }

  /**
   * Handles a batch of a runnable actor's messages, or a single one, and returns their number. It is a closure for the
   * same reason as `HandlerCalls.call`.
   */
  readonly run = (cell: Cell, isSingle: boolean): number => {
    const { kernel, meter } = this;
    const { stats } = kernel;
    // Allocate a new object each time: storing young values in an old one would trigger the GC's write barrier.
    const taken = new Taken();
    const enough = (stats[Stat.Enqueued] as number) + SENT_MAX;
    let done = 0;
    this.setRunning(cell);
    try {
      while (done < meter.batchSize && cell.take(taken)) {
        done++;
        this.kind = taken.kind;
        this.handle(cell, taken.kind, taken.payload, taken.origin);
        if (stats[CHECKS_CLOCK] !== 0 && done < meter.batchSize) this.checkClock(cell);
        if (isSingle || (cell.flags & ~UNEVENTFUL) !== 0) break;
        if ((stats[Stat.Enqueued] as number) > enough) {
          meter.fillBatch();
          break;
        }
      }
    } catch (error) {
      // This is a runtime error, since `handle` catches handler errors. Keep serving the other actors.
      this.setRunning(undefined);
      kernel.lifecycle.broken(cell, error);
    }
    this.setRunning(undefined);
    if (cell.more !== undefined) kernel.admission.release(cell);
    return done;
  };

  /** Ends the batch if it has become slow. The watchdog requests one check with each ping, and protocols need all. */
  private checkClock(cell: Cell): void {
    const { stats, host, dispatcher } = this.kernel;
    if (dispatcher.protocols.isEmpty) stats[CHECKS_CLOCK] = 0;
    if (cell.type.core === undefined && host.clock.now() - this.meter.batchTime >= SLICE_MS) this.meter.shrinkBatch();
  }

  private setRunning(cell: Cell | undefined): void {
    this.kernel.running = cell;
    this.kernel.onStack = cell;
  }
}
