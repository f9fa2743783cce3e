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
/** How long compensations wait for the next renewal of an aborted attempt. */
export const RENEWAL_WAIT: number = 4 * LEASE.period;

interface Holder extends Omit<Renewal, 'isInterrupted'> {
  readonly workflow: string;
  readonly id: string;
}

type LeaseMessage =
  /** Answered when the lease has ended, or the run no longer wants the attempt. */
  | { readonly op: 'workflow-keep-lease'; readonly holder: Holder }
  | { readonly op: 'workflow-end-lease'; readonly holder: Holder };

export interface AbortedAttempt {
  readonly holder: Holder;
  mayRunFor(): number;
}

export interface DetachedAttempt extends AbortedAttempt {
  /** Ends the attempt if it has exceeded a timeout. */
  checkTimeout(): void;
  /** Aborts the attempt, and blocks its later sends. */
  abandon(): void;
  /** Resolves when its function has ended. */
  ended(): Promise<void>;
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
    if (!isUnwanted) return void (await renew(kernel, attempt.holder, true));
    await Promise.race([attempt.ended(), leasePeriod(kernel)]);
    await reportUntilEnded(kernel, attempt);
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

/** Reports how long an aborted attempt may still run, until it or its run has ended. Never rejects. */
export async function reportUntilEnded(kernel: BareKernel, { holder, mayRunFor }: AbortedAttempt): Promise<void> {
  do {
    if ((await renew(kernel, { ...holder, runsFor: mayRunFor() }, true)) === false) return;
    // A heartbeat postpones the timeout.
    await sleep(kernel, Math.min(LEASE.length, Math.max(LEASE.period, Math.ceil(mayRunFor() / 2))));
  } while (mayRunFor() > 0 && !kernel.nodes.isClosed);
}

/** Renews the leases of a process, on its main node. */
export class LeaseKeeper {
  private readonly kernel: BareKernel;
  /** The node of each holder. */
  private readonly nodes = new Map<string, number>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    kernel.control.register<LeaseMessage>({
      'workflow-keep-lease': {
        fields: [],
        handle: (from, { holder }) =>
          new Promise<void>((resolve) => void this.keep(from, holder, resolve).then(resolve)),
      },
      'workflow-end-lease': { fields: [], handle: (_from, { holder }) => this.nodes.delete(JSON.stringify(holder)) },
    });
  }

  onNodeDown(down: number): void {
    for (const [key, node] of this.nodes) if (node === down) this.nodes.delete(key);
  }

  /** Continues after `onUnwanted` until the node ends the lease, because a blocked thread cannot abort its attempt. */
  private async keep(node: number, holder: Holder, onUnwanted: () => void): Promise<void> {
    const { kernel, nodes } = this;
    const key = JSON.stringify(holder);
    nodes.set(key, node);
    for (let renewedAt = kernel.timers.now(), runsFor = 0; ;) {
      await leasePeriod(kernel);
      const now = kernel.timers.now();
      const timeLeft = renewedAt + RENEW_BELOW - 2 * LEASE.period - now;
      if (!nodes.has(key) || timeLeft <= 0) return void nodes.delete(key);
      const isWanted = await renew(kernel, { ...holder, runsFor }, false, timeLeft);
      if (isWanted !== undefined) renewedAt = now;
      if (isWanted !== false) continue;
      runsFor = RENEWAL_WAIT;
      onUnwanted();
    }
  }
}

const sleep = ({ timers }: BareKernel, delay: number): Promise<void> =>
  new Promise((resolve) => void timers.after(delay, resolve));

export const leasePeriod = (kernel: BareKernel): Promise<void> => sleep(kernel, LEASE.period);

/** Runs `work` on behalf of no handler or step, whose end would block its calls. */
export const outside = (kernel: BareKernel, work: () => void): void =>
  Caller.outside(() => kernel.current.as(undefined, work));

/** Resolves with whether the run expects further renewals, or with undefined if the run does not answer. */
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
