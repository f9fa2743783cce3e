import { CallRecord, type GiveUpReason } from './calls/call-record.ts';
import type { Scheduler } from './client-host.ts';
import { serviceError } from './errors.ts';
import { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from './request-options.ts';

/**
 * Waits for `work` until the timeout expires or the signal aborts. The work is not interrupted, and does not start if the
 * signal has already aborted.
 *
 * @param timeout in milliseconds, or Infinity
 * @param giveUp called when the wait ends early. It returns the service's own error to reject with.
 */
export function withinLimits<T>(
  scheduler: Pick<Scheduler, 'after'>,
  timeout: number,
  signal: AbortSignal | undefined,
  work: () => Promise<T>,
  giveUp: (reason: GiveUpReason) => Error,
): Promise<T> {
  return new CallRecord(timeout, signal, false).limit(scheduler, work, giveUp);
}

/**
 * Applies `timeout` and `signal` to a call without side effects, such as `status`. The work is not interrupted.
 *
 * @param what the name of the call, such as `handle.status`
 * @param work receives the timeout in milliseconds
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_SERVICE_CANCELLED, TROUPE_SERVICE_TIMEOUT, and the errors of `work`
 */
export async function limitedCall<T>(
  scheduler: Pick<Scheduler, 'after'>,
  what: string,
  options: RequestOptions,
  work: (timeout: number) => Promise<T>,
): Promise<T> {
  checkRequestOptions(what, options);
  const { timeout = TIMEOUT_DEFAULT, signal } = options;
  const errorFor = (reason: GiveUpReason): Error =>
    reason === 'cancelled'
      ? serviceError('TROUPE_SERVICE_CANCELLED', `${what} was cancelled by its signal.`, {}, signal?.reason)
      : serviceError('TROUPE_SERVICE_TIMEOUT', `${what} did not finish within ${timeout} ms.`, { timeout });
  return await withinLimits(scheduler, timeout, signal, () => work(timeout), errorFor);
}

/** The longest wait for one member's status. @units milliseconds */
const STATUS_MILLISECONDS = 1_000;

/**
 * Asks all members for their status. A member that does not answer within a second, or half of the timeout, has an error
 * as its status.
 *
 * @throws (rejects) as `limitedCall` does
 */
export function memberStatuses<Id extends string, Status>(
  scheduler: Pick<Scheduler, 'after'>,
  ids: Iterable<Id>,
  options: RequestOptions,
  ask: (id: Id, timeout: number) => Promise<Status | Error>,
): Promise<Map<Id, Status | Error>> {
  return limitedCall(scheduler, 'handle.status', options, async (timeout) => {
    const each = Math.max(1, Math.min(STATUS_MILLISECONDS, timeout / 2));
    // An ask to a node that hangs rejects some time after its timeout.
    const limit = { timeout: 0.75 * timeout };
    const entry = async (id: Id): Promise<[Id, Status | Error]> => [
      id,
      await limitedCall(scheduler, `the status of ${id}`, limit, () => ask(id, each)).catch(asError),
    ];
    return new Map(await Promise.all([...ids].map(entry)));
  });
}

const asError = (error: unknown): Error => (error instanceof Error ? error : new Error(String(error)));
