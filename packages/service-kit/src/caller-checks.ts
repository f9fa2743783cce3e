/**
 * Rejects the requests of abandoned code. The entities of a node share their handles, so a handle cannot be closed when
 * one handler is abandoned. Each request checks its caller instead.
 *
 * A client must make its own requests, such as retries and releases, in `host.detached`, where no check applies.
 */

/** The checks hold no state: they find the caller through its async context. */
const checks: (() => void)[] = [];

/** Adds a check for every later request on this thread, unless it was added before. The check throws to reject. */
export function addCallerCheck(check: () => void): void {
  if (!checks.includes(check)) checks.push(check);
}

/**
 * Rejects a request if the calling code was abandoned. `checkRequestOptions` does this too.
 *
 * @throws TROUPE_REVOKED
 */
export function checkCaller(): void {
  for (const check of checks) check();
}
