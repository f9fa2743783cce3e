/** Applies `timeout` and `signal` to a call of a membership handle. */
import { type GiveUpReason, type RequestOptions, type Scheduler, withinLimits } from '@troupe/service-kit';
import { membershipError } from '../index.ts';
import type { Membership } from './handle.ts';

/** A call in progress. */
export interface Call {
  /** Whether the caller has stopped waiting. The work must then start no change. */
  isAbandoned: boolean;
  /** Rejects when the caller stops waiting. */
  readonly abandoned: Promise<never>;
  /** The work sets this before it starts a change. A timeout or cancellation then has an unknown outcome. */
  mayHaveEffect: boolean;
}

/** @units milliseconds */
export const TIMEOUT_DEFAULT = 30_000;

/** @throws (rejects) TROUPE_MEMBERSHIP_TIMEOUT, TROUPE_MEMBERSHIP_CANCELLED, and the errors of `work` */
export async function limitedWait<T>(
  scheduler: Scheduler,
  handle: Pick<Membership, 'name' | 'view'>,
  what: string,
  { timeout = TIMEOUT_DEFAULT, signal }: RequestOptions,
  work: (call: Call) => Promise<T>,
): Promise<T> {
  const { promise: abandoned, reject } = Promise.withResolvers<never>();
  const call: Call = { isAbandoned: false, abandoned, mayHaveEffect: false };
  // The caller gets the error from `withinLimits`, and the work may not be waiting for it.
  abandoned.catch(() => {});
  const abandon = (code: Parameters<typeof membershipError>[0], why: string, data = {}): Error => {
    call.isAbandoned = true;
    const effect = call.mayHaveEffect ? ' It may still take effect.' : '';
    const message = `Stopped waiting for ${what}() of cluster '${handle.name}' because ${why}.${effect}`;
    const error = membershipError(code, message, data, call.mayHaveEffect ? 'outcome-unknown' : undefined);
    reject(error);
    return error;
  };
  const giveUp = (reason: GiveUpReason): Error => {
    if (reason === 'cancelled') return abandon('TROUPE_MEMBERSHIP_CANCELLED', 'the signal aborted');
    const members = Object.fromEntries(handle.view.members.map(({ id, status }) => [id, status]));
    const inactive = Object.entries(members).filter(([, status]) => status !== 'active');
    const listed = inactive.slice(0, 10).map(([id, status]) => `${id} (${status})`);
    const why = `${timeout} ms have passed. Members that are not active: ${listed.join(', ') || 'none'}`;
    return abandon('TROUPE_MEMBERSHIP_TIMEOUT', why, { members, timeout });
  };
  return await withinLimits(scheduler, timeout, signal, () => work(call), giveUp);
}
