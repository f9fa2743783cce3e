/** Tells Troupe's own failures from those of the application's code. Only the latter use an attempt. */

import { isTroupeError } from '@troupe/protocol';

const CAUSES_MAX = 8;

/**
 * Whether code that has not been abandoned failed because a store did, or because it ran in the async context of other
 * code that was abandoned. It follows `cause`.
 */
export function isTroupeFailure(thrown: unknown): boolean {
  let error = thrown;
  for (let depth = 0; depth < CAUSES_MAX && error instanceof Error; depth++, error = error.cause) {
    if (!isTroupeError(error)) continue;
    if (error.code === 'TROUPE_REVOKED') return error.data['handler'] !== undefined;
    // Another error of Troupe, such as a step's rejection, is a decision that its cause does not change.
    return error.code === 'TROUPE_ENTITY_STORE_UNAVAILABLE';
  }
  return false;
}
