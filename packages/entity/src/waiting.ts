/** Waits on a kernel's timers, which are virtual in tests and simulations. */

import type { BareKernel } from '@troupe/actors/host';

type Timed = Pick<BareKernel, 'timers'>;

const POLL = 2;

export const sleep = ({ timers }: Timed, delay: number): Promise<void> =>
  new Promise((resolve) => void timers.after(delay, resolve));

/** Polls until `attempt` returns true or the time is up. */
export async function until(kernel: Timed, timeout: number, attempt: () => boolean): Promise<void> {
  const end = kernel.timers.now() + timeout;
  while (!attempt() && kernel.timers.now() < end) await sleep(kernel, POLL);
}

/** Resolves when `work` settles or the time is up. It never rejects. */
export function within({ timers }: Timed, timeout: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = timeout === Number.POSITIVE_INFINITY ? undefined : timers.after(timeout, resolve);
    const settle = (): void => {
      timers.cancel(timer);
      resolve();
    };
    work.then(settle, settle);
  });
}
