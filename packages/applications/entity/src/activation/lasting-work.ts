/** One node's background work that should finish although its shard moves or its process stops: the steps of workflows. */

import type { BareKernel } from '@troupe/actors/host';
import { until, within } from '../waiting.ts';

export interface Lasting {
  /** Whether nothing waits for its result any more, although it may still be running. */
  readonly isAbandoned: boolean;
  /** Aborts the work if it has outlived its activation, and resolves when its entity knows that. Never rejects. */
  interrupt(): Promise<void>;
}

/** The time that interrupted work gets to notify its entity, in milliseconds. */
const NOTICE_TIMEOUT = 500;
const POLL = 20;

export class LastingWork {
  readonly running = new Set<Lasting>();
  /** Set while the process waits for this work before it stops. No further work should start. */
  isFinishing = false;
  private readonly kernel: BareKernel;
  private expectedUntil = 0;

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
  }

  private get isIdle(): boolean {
    return this.running.values().every(({ isAbandoned }) => isAbandoned);
  }

  /** Notes that work on another node will need an entity of this one within this many milliseconds. */
  expect(within: number): void {
    this.expectedUntil = this.kernel.timers.now() + within;
  }

  /** Resolves with true when no work is left, or with false after `timeout`. */
  async finish(timeout: number): Promise<boolean> {
    const isDone = (): boolean => this.isIdle && this.expectedUntil <= this.kernel.timers.now();
    this.isFinishing = true;
    await until(this.kernel, timeout, isDone, POLL);
    return isDone();
  }

  /** Gives the work that is now running on this node `timeout` to finish, and then interrupts it. */
  async end(timeout: number): Promise<void> {
    const begun = [...this.running];
    if (timeout > 0) await until(this.kernel, timeout, () => begun.every(({ isAbandoned }) => isAbandoned), POLL);
    if (this.isIdle) return;
    await within(this.kernel, NOTICE_TIMEOUT, Promise.all(Array.from(this.running, (work) => work.interrupt())));
  }
}
