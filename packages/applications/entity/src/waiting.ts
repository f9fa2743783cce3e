/** Waits on a kernel's timers, which are virtual in tests and simulations. */

import type { BareKernel } from '@troupe/actors/host';
import { within } from '@troupe/actors/internal';

export { within };

const POLL = 2;

export const sleep = ({ timers }: Pick<BareKernel, 'timers'>, delay: number): Promise<void> =>
  new Promise((resolve) => void timers.after(delay, resolve));

/** Lets `until` react to a node's finished calls without a timer, which the test kit's clock would not fire. */
export class Progress {
  private waiting: PromiseWithResolvers<void> | undefined = undefined;

  next(): Promise<void> {
    return (this.waiting ??= Promise.withResolvers()).promise;
  }

  notify(): void {
    this.waiting?.resolve();
    this.waiting = undefined;
  }
}

/** Polls until `attempt` returns true or the time is up. */
export async function until(
  kernel: BareKernel,
  timeout: number,
  attempt: () => boolean,
  period: number = POLL,
): Promise<void> {
  const end = kernel.timers.now() + timeout;
  while (!attempt() && kernel.timers.now() < end) await within(kernel, period, kernel.use(Progress).next());
}
