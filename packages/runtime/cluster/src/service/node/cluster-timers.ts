/**
 * The timers of a node's cluster code, on the host's clock. They have an alarm of their own, so heartbeats and
 * retransmissions do not wait behind the timers of actors.
 */

import { type BareKernel, type KernelListener, Timers } from '@troupe/actors/host';

const POLL_INTERVAL = 5;

export class ClusterTimers implements KernelListener {
  readonly now: () => number;
  private readonly timers: Timers;
  private readonly sleepers = new Set<() => void>();
  private isClosed = false;

  constructor({ host }: Pick<BareKernel, 'host'>) {
    this.now = host.clock.now.bind(host.clock);
    const clock = { now: this.now, wall: () => host.clock.wall() };
    this.timers = new Timers({ clock, alarm: (ring) => host.alarm(ring) }, (fire) => host.scope.outside(fire));
  }

  after(delay: number, run: () => void): void {
    this.timers.after(delay, run);
  }

  /** Calls a function at an interval until the node closes. It does not catch up after a pause. */
  every(interval: number, run: () => void): void {
    this.after(interval, () => {
      this.every(interval, run);
      run();
    });
  }

  /** Resolves with whether the condition held within the time, and before the node closed. */
  async pollUntil(condition: () => boolean, timeout: number): Promise<boolean> {
    const deadline = this.now() + timeout;
    while (!condition()) {
      if (this.isClosed || this.now() >= deadline) return false;
      const { promise, resolve } = Promise.withResolvers<void>();
      this.sleepers.add(resolve);
      this.after(POLL_INTERVAL, resolve);
      await promise;
      this.sleepers.delete(resolve);
    }
    return true;
  }

  close(): void {
    this.isClosed = true;
    this.timers.close();
    for (const wake of this.sleepers) wake();
  }
}
