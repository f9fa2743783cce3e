/**
 * Rejects the requests of abandoned code. The entities of a node share their handles, so a handle cannot be closed when
 * one handler is abandoned. Each request checks its caller instead.
 *
 * A client must make its own requests, such as retries and releases, in `host.detached`, where no check applies.
 */

/** The checks hold no state: they find the caller with `Caller.of`. */
const checks: ((signal?: AbortSignal) => void)[] = [];

/** Adds a check for every later request on this thread, unless it was added before. The check throws to reject. */
export function addCallerCheck(check: (signal?: AbortSignal) => void): void {
  if (!checks.includes(check)) checks.push(check);
}

/**
 * Rejects a request if the calling code was abandoned. `checkRequestOptions` does this too.
 *
 * @param signal The request's signal. If it is a handler's own, it identifies the caller.
 * @throws TROUPE_REVOKED
 */
export function checkCaller(signal?: AbortSignal): void {
  for (const check of checks) check(signal);
}
