/** Repeats an idempotent request until the backend answers it. */

import { pauseAfter } from '@troupe/protocol/internal';
import type { Cancel, Done, Failed, LockScheduler } from './backend.ts';
import { isPermanent } from './errors.ts';
import { afterRunning } from './timeouts.ts';

const BACKOFF = { min: 10, max: 250 } as const;

/** Returns a random delay that grows with the number of earlier attempts. */
export function backoff(scheduler: LockScheduler, attempts: number): number {
  return 1 + scheduler.choose('backoff', pauseAfter(BACKOFF, attempts));
}

/**
 * Calls `send` until it succeeds, fails permanently or `timeout` has passed, and then calls `done` once. `done` also gets
 * the time at which the last attempt was sent, and the number of attempts that failed.
 */
export function retry<Result extends { readonly kind: string }>(
  scheduler: LockScheduler,
  timeout: number,
  send: (done: Done<Result>) => void,
  done: (result: Result | Failed, sentAt: number, failures: number) => void,
): Cancel {
  let isOver = false;
  let failures = 0;
  let sentAt = 0;
  let error: unknown;
  let cancelBackoff: Cancel | undefined;
  const cancel = (): void => {
    isOver = true;
    cancelTimeout();
    cancelBackoff?.();
  };
  const finish = (result: Result | Failed): void => {
    cancel();
    done(result, sentAt, failures);
  };
  const receive: Done<Result> = (result) => {
    if (isOver) return;
    if (result.kind !== 'failed') return finish(result);
    ({ error } = result as Failed);
    if (isPermanent(error)) return finish(result);
    cancelBackoff = scheduler.after(backoff(scheduler, failures++), attempt);
  };
  const attempt = (): void => {
    sentAt = scheduler.now();
    send(receive);
  };
  const cancelTimeout = afterRunning(scheduler, timeout, () => finish({ kind: 'failed', error }));
  attempt();
  return cancel;
}
