/**
 * Lets an attempt finish on its node after its shard has moved. The run gives it a lease instead of starting it again, and
 * the attempt stops when the run no longer wants it or cannot be reached. A step may block its thread, so the main node
 * renews the lease for as long as that thread is alive.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';
import { Caller } from '@troupe/service-kit/internal';
import { type Renewal, runRef } from '../run-state.ts';

/** In milliseconds. A crash of the attempt's node delays the run by up to `length`, and a cancellation takes `period`. */
export const LEASE = { length: 10_000, period: 500 } as const;
/** To save writes, the run extends a lease only when it has less than this left. */
export const RENEW_BELOW: number = 0.8 * LEASE.length;

interface Holder extends Omit<Renewal, 'isInterrupted'> {
  readonly workflow: string;
  readonly id: string;
}

type LeaseMessage =
  /** Answered when the lease has ended. */
  | { readonly op: 'workflow-keep-lease'; readonly holder: Holder }
  | { readonly op: 'workflow-end-lease'; readonly holder: Holder };

export interface DetachedAttempt {
  readonly holder: Holder;
  /** Ends the attempt if it has exceeded a timeout. */
  checkTimeout(): void;
  /** Aborts the attempt, and blocks its later sends. */
  abandon(): void;
  /** Resolves when its function has ended. */
  ended(): Promise<void>;
  mayRunFor(): number;
}

export class Lease {
  isEnded = false;
  private readonly kernel: BareKernel;
  private readonly attempt: DetachedAttempt;
  private timer: Timer | undefined = undefined;

  constructor(kernel: BareKernel, attempt: DetachedAttempt) {
    this.kernel = kernel;
    this.attempt = attempt;
    this.arm();
    void this.callKeeper('workflow-keep-lease').then(() => this.interrupt(true));
  }

  /** Stops renewing. */
  end(): void {
    if (!this.isEnded) void this.callKeeper('workflow-end-lease');
    this.isEnded = true;
    this.kernel.timers.cancel(this.timer);
  }

  /**
   * Abandons the attempt, and lets the run continue without waiting for the lease. Never rejects.
   *
   * @param isUnwanted Whether the run may compensate the step. It then learns whether the function ignores the abort.
   */
  async interrupt(isUnwanted = false): Promise<void> {
    const { kernel, attempt } = this;
    if (this.isEnded) return;
    this.end();
    attempt.abandon();
    if (isUnwanted) await Promise.race([attempt.ended(), leasePeriod(kernel)]);
    await renew(kernel, { ...attempt.holder, runsFor: isUnwanted ? attempt.mayRunFor() : 0 }, true);
  }

  private arm(): void {
    this.timer = this.kernel.timers.after(LEASE.period, () => {
      this.arm();
      this.attempt.checkTimeout();
    });
  }

  private callKeeper(op: LeaseMessage['op']): Promise<unknown> {
    const channel = this.kernel.control.channel<LeaseMessage>();
    return channel.call(0, { op, holder: this.attempt.holder }).catch(() => {});
  }
}

/** Renews the leases of a process, on its main node. */
export class LeaseKeeper {
  private readonly kernel: BareKernel;
  /** The node of each holder. */
  private readonly nodes = new Map<string, number>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    kernel.control.register<LeaseMessage>({
      'workflow-keep-lease': { fields: [], handle: (from, { holder }) => this.keep(from, holder) },
      'workflow-end-lease': { fields: [], handle: (_from, { holder }) => this.nodes.delete(JSON.stringify(holder)) },
    });
  }

  onNodeDown(down: number): void {
    for (const [key, node] of this.nodes) if (node === down) this.nodes.delete(key);
  }

  private async keep(node: number, holder: Holder): Promise<void> {
    const { kernel, nodes } = this;
    const key = JSON.stringify(holder);
    nodes.set(key, node);
    for (let renewedAt = kernel.timers.now(); ;) {
      await leasePeriod(kernel);
      const now = kernel.timers.now();
      const timeLeft = renewedAt + RENEW_BELOW - 2 * LEASE.period - now;
      const isWanted = nodes.has(key) && timeLeft > 0 && (await renew(kernel, holder, false, timeLeft));
      if (isWanted === false) return void nodes.delete(key);
      if (isWanted) renewedAt = now;
    }
  }
}

export const leasePeriod = ({ timers }: BareKernel): Promise<void> =>
  new Promise((resolve) => void timers.after(LEASE.period, resolve));

/** Runs `work` on behalf of no handler or step, whose end would block its calls. */
export const outside = (kernel: BareKernel, work: () => void): void =>
  Caller.outside(() => kernel.current.as(undefined, work));

/** Resolves with whether the attempt may continue, or with undefined if the run does not answer. */
function renew(
  kernel: BareKernel,
  { workflow, id, ...attempt }: Holder,
  isInterrupted: boolean,
  timeLeft = Infinity,
): Promise<boolean | undefined> {
  const { ask } = runRef(kernel, workflow, id);
  const timeout = Math.min(LEASE.length / 2, Math.ceil(timeLeft));
  return new Promise((resolve) =>
    outside(kernel, () => resolve(ask.renew({ ...attempt, isInterrupted }, { timeout }).catch(() => undefined))),
  );
}
