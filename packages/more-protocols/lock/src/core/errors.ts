import { type ErrorCode, type ErrorKind, isTroupeError, TroupeError } from '@troupe/protocol';

/** The error codes of locks, with their meanings and remedies. */
export const LOCK_ERRORS = {
  TROUPE_LOCK_TIMEOUT:
    'The timeout expired. A caller that waited for a lock has left the queue. A release or renewal may still take effect.',
  TROUPE_LOCK_CANCELLED:
    'The signal aborted. A caller that waited for a lock has left the queue. A release or renewal that was sent may still take effect.',
  TROUPE_LOCK_UNAVAILABLE:
    'The backend did not answer within requestTimeout. The cause is its last error. A lock that could not be released expires after its TTL. Check that the server, or a quorum of servers, is running.',
  TROUPE_LOCK_ACCESS_DENIED:
    'The server rejected the credentials, or a permission is missing. The request is not repeated. Correct the credentials, or grant access to the keys under the prefix.',
  TROUPE_LOCK_BACKEND_MISMATCH:
    'The server cannot hold locks with these settings, for example because a ZooKeeper chroot is missing. The request is not repeated. Correct the setting that the message names.',
  TROUPE_LOCK_LOST:
    'The lease expired or the backend no longer has the lock, so another owner may hold it. Stop the protected work, and acquire the lock again.',
  TROUPE_LOCK_NOT_OWNER:
    'This handle does not hold the lock with that key and token. Nothing was changed. Unlock or renew a lock through the handle that acquired it.',
  TROUPE_LOCK_STALE_TOKEN:
    'The resource has already seen a higher fencing token, so the lock has passed to another owner. Do not write. Acquire the lock again.',
  TROUPE_LOCK_CLOSED: 'The handle has been closed, or its system or actor has stopped. Open another handle.',
  TROUPE_LOCK_CLIENT_MISSING: 'The npm client of the backend could not be loaded. Install the package in data.package.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** A code in `LOCK_ERRORS`. */
export type LockErrorCode = keyof typeof LOCK_ERRORS;

/** Creates an error with a code from `LOCK_ERRORS`. */
export function lockError(
  code: LockErrorCode,
  message: string,
  data: Readonly<Record<string, unknown>> = {},
  cause?: unknown,
  kind?: ErrorKind,
): TroupeError {
  return new TroupeError(code, message, { data, ...(cause !== undefined && { cause }), ...(kind && { kind }) });
}

/** Returns whether repeating the request that failed with this error is useless. */
export function isPermanent(error: unknown): error is TroupeError {
  return isTroupeError(error, 'TROUPE_LOCK_ACCESS_DENIED') || isTroupeError(error, 'TROUPE_LOCK_BACKEND_MISMATCH');
}

/** Reports that a request to `action` a lock has failed. A permanent error keeps its code. */
export function unavailable(action: string, key: string, cause: unknown): TroupeError {
  if (isPermanent(cause)) {
    const message = `Cannot ${action} the lock '${key}'. ${cause.message}`;
    return lockError(cause.code as LockErrorCode, message, { key }, cause.cause);
  }
  const why = cause instanceof Error ? ` (${cause.message})` : '';
  const message = `Cannot ${action} the lock '${key}': the backend did not answer in time${why}. Check that it is running.`;
  // An unanswered request for a lock has no lasting effect, because its claim is removed or expires.
  const mayHaveEffect = action === 'renew' || action === 'release';
  return lockError('TROUPE_LOCK_UNAVAILABLE', message, { key }, cause, mayHaveEffect ? 'outcome-unknown' : undefined);
}
