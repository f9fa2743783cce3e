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
        if (stats[CHECKS_CLOCK] !== 0) this.checkClock(cell, done);
        if (isSingle || (cell.flags & ~UNEVENTFUL) !== 0) break;
        if ((stats[Stat.Enqueued] as number) > enough) {
          meter.fillBatch();
          break;
        }
      }
    } catch (error) {
      this.onRuntimeError(cell, error);
    }
    this.setRunning(undefined);
    if (cell.cold !== undefined) kernel.admission.release(cell);
    return done;
  };

  /** Ends the batch if it has become slow. The watchdog requests one check with each ping, and protocols need all. */
  private checkClock(cell: Cell, done: number): void {
    if (done >= this.meter.batchSize) return;
    const { stats, host, dispatcher } = this.kernel;
    if (dispatcher.protocols.isEmpty) stats[CHECKS_CLOCK] = 0;
    if (cell.type.core === undefined && host.clock.now() - this.meter.batchTime >= SLICE_MS) this.meter.shrinkBatch();
  }

  /** `handle` catches the errors of handlers. After any other error, the node keeps serving its other actors. */
  private onRuntimeError(cell: Cell, error: unknown): void {
    this.setRunning(undefined);
    this.kernel.lifecycle.broken(cell, error);
  }

  private setRunning(cell: Cell | undefined): void {
    this.kernel.running = cell;
    this.kernel.onStack = cell;
  }
}
