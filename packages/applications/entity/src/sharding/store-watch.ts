/**
 * Notices that this process has lost its store, so that its shards can go to hosts that still reach it. A call that
 * fails or hangs starts probes, and only those decide. An idle process sends none.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';
import type { OpenEntityStore } from '../store/entity-store.ts';

/** The time between two checks, in milliseconds. */
const PERIOD = 500;
/** The store is lost after this many consecutive checks have found a probe failed or unanswered. */
const CHECKS_MAX = 6;

export class StoreWatch {
  isLost = false;
  private readonly kernel: BareKernel;
  private readonly probe: () => Promise<unknown>;
  private readonly onChange: () => void;
  private pending = 0;
  private hasProgress = false;
  private isSuspect = false;
  private isProbing = false;
  private checks = 0;
  private timer: Timer | undefined = undefined;
  private isStopped = false;

  /** Replaces the methods of the store with ones that it watches. */
  constructor(kernel: BareKernel, store: OpenEntityStore, onChange: () => void) {
    this.kernel = kernel;
    this.onChange = onChange;
    // An empty claim changes nothing, but needs the right to write.
    this.probe = store.claim.bind(store, []);
    for (const name of ['claim', 'epochs', 'load', 'loadFirst', 'save', 'due'] as const) {
      const call = store[name]?.bind(store) as ((...args: unknown[]) => Promise<unknown>) | undefined;
      if (call !== undefined) Object.assign(store, { [name]: (...args: unknown[]) => this.watch(call(...args)) });
    }
  }

  stop(): void {
    this.isStopped = true;
    this.kernel.timers.cancel(this.timer);
  }

  private watch<T>(call: Promise<T>): Promise<T> {
    if (this.pending++ === 0) this.hasProgress = true;
    this.arm();
    call.then(this.onAnswer, this.onFailure);
    return call;
  }

  private readonly onAnswer = (): void => {
    this.pending--;
    this.hasProgress = true;
  };

  private readonly onFailure = (): void => {
    this.pending--;
    this.isSuspect = true;
  };

  private arm(): void {
    if (!this.isStopped) this.timer ??= this.kernel.timers.after(PERIOD, () => this.check());
  }

  private check(): void {
    this.timer = undefined;
    this.isSuspect ||= this.pending > 0 && !this.hasProgress;
    this.hasProgress = false;
    if (this.isSuspect || this.pending > 0) this.arm();
    if (!this.isSuspect) return;
    if (this.checks++ === CHECKS_MAX) this.report(true);
    if (!this.isProbing) void this.sendProbe();
  }

  private async sendProbe(): Promise<void> {
    this.isProbing = true;
    try {
      await this.probe();
      this.isSuspect = false;
      this.checks = 0;
      if (this.isLost) this.report(false);
    } catch {
      // The next check tries again. The store's health check reports the error.
    }
    this.isProbing = false;
  }

  private report(isLost: boolean): void {
    const { log } = this.kernel.host;
    this.isLost = isLost;
    if (isLost) log.warn({}, 'this process cannot reach its store, and leaves its shards to the hosts that can');
    else log.info({}, 'this process reaches its store again');
    this.onChange();
  }
}
