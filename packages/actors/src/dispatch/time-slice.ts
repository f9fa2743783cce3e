/**
 * The time slice for user code that runs outside the dispatcher: entity handlers, reminders, jobs and steps. A service
 * writes this before each call:
 *
 *     if (slice.isUsedUp()) await slice.next(group);
 *
 * A slice begins with the first call in a turn of the event loop, so it includes what the calls do after an `await`.
 * Hosts with virtual time have no slices, because code takes no time there.
 */

import { Queue } from '../collections/queue.ts';
import { Defaults } from '../defaults/defaults.ts';
import type { Milliseconds } from '../host/host.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { CALL_ALLOWANCE, Stat } from '../kernel/stats.ts';

/** How long user code may run before timers, I/O and protocols get a turn. */
export const SLICE_MS: Milliseconds = 1.5;

type SliceKernel = Pick<Kernel, 'host' | 'stats' | 'use'>;

/** A node's time slice. Get it with `kernel.use(TimeSlice)`. */
export class TimeSlice implements KernelListener {
  private readonly kernel: SliceKernel;
  private readonly blocksUntilTimeout: boolean;
  private endsAt: Milliseconds | undefined = undefined;
  /** The waiting calls by group. The first group has the next slice. */
  private readonly waiting = new Map<unknown, Queue<() => void>>();
  /** The number of running calls with each timeout. */
  private readonly timeouts = new Map<Milliseconds, number>();

  constructor(kernel: SliceKernel) {
    this.kernel = kernel;
    this.blocksUntilTimeout = kernel.use(Defaults).get('blocksUntilTimeout');
  }

  /** Returns whether the next call must wait. Begins a slice if none is in progress. */
  isUsedUp(): boolean {
    const { clock, turns, scope } = this.kernel.host;
    if (turns.whenDrained === undefined) return false;
    if (this.endsAt !== undefined) return clock.now() >= this.endsAt;
    this.endsAt = clock.now() + SLICE_MS;
    scope.outside(() => turns.later(this.renew));
    return false;
  }

  /**
   * Resolves when one call may start. Call it only after `isUsedUp` has returned true.
   *
   * @param group Groups take turns, so that a backlog of slow calls delays only its own group.
   */
  next(group: unknown): Promise<void> {
    const calls = this.waiting.get(group) ?? new Queue();
    this.waiting.set(group, calls);
    return new Promise((resolve) => calls.push(resolve));
  }

  /** Lets a call block the thread for its timeout without counting as a hang. `Infinity` means that it declares none. */
  beginCall(timeout: Milliseconds): void {
    if (timeout !== Number.POSITIVE_INFINITY && this.blocksUntilTimeout) this.allow(timeout, 1);
  }

  /** Undoes `beginCall`, and shows the watchdog that the node makes progress. */
  endCall(timeout: Milliseconds = Number.POSITIVE_INFINITY): void {
    if (this.kernel.host.turns.whenDrained !== undefined) (this.kernel.stats[Stat.Heartbeat] as number)++;
    if (timeout !== Number.POSITIVE_INFINITY && this.blocksUntilTimeout) this.allow(timeout, -1);
  }

  isBusy(): boolean {
    return this.waiting.size > 0;
  }

  /** Adds or removes a call that may block the thread for `timeout`, under any defaults. */
  allow(timeout: Milliseconds, change: 1 | -1): void {
    const { timeouts } = this;
    const { stats } = this.kernel;
    const calls = (timeouts.get(timeout) ?? 0) + change;
    if (calls > 0) timeouts.set(timeout, calls);
    else timeouts.delete(timeout);
    if (calls > 0) stats[CALL_ALLOWANCE] = Math.max(timeout, stats[CALL_ALLOWANCE] as number);
    else if (timeout === stats[CALL_ALLOWANCE])
      stats[CALL_ALLOWANCE] = timeouts.keys().reduce((a, b) => Math.max(a, b), 0);
  }

  private readonly renew = (): void => {
    this.endsAt = undefined;
    if (this.waiting.size > 0) void this.resume();
  };

  private async resume(): Promise<void> {
    const { waiting } = this;
    for (const [group, calls] of waiting) {
      if (this.isUsedUp()) return;
      do {
        // The call starts in the microtask before this function continues.
        await calls.shift()();
      } while (calls.size > 0 && !this.isUsedUp());
      waiting.delete(group);
      if (calls.size > 0) waiting.set(group, calls);
    }
  }
}
