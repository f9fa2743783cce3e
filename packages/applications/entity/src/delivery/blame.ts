/** Tells Troupe's own failures from those of the application's code. Only the latter use an attempt. */

import { isTroupeError } from '@troupe/protocol';
import { isHostWait } from '@troupe/service-kit/internal';

const CAUSES_MAX = 8;

/**
 * Whether code that has not been abandoned failed because a store did, because a host was absent, because an entity's
 * subscriber was behind, or because it ran in the async context of other code that was abandoned. It follows `cause`.
 */
export function isTroupeFailure(thrown: unknown): boolean {
  let error = thrown;
  for (let depth = 0; depth < CAUSES_MAX && error instanceof Error; depth++, error = error.cause) {
    if (!isTroupeError(error)) continue;
    if (isHostWait(error)) return true;
    if (error.code === 'TROUPE_REVOKED') return error.data['handler'] !== undefined;
    if (error.code === 'TROUPE_MAILBOX_FULL') return 'topic' in error.data && 'key' in error.data;
    // Another error of Troupe, such as a step's rejection, is a decision that its cause does not change.
    return error.code === 'TROUPE_ENTITY_STORE_UNAVAILABLE' || error.code === 'TROUPE_SERVICE_MEMORY_FULL';
  }
  return false;
}

/** Watches one entity's reads of items, because a handler may replace their error, or time out while it waits. */
export class ReadHealth {
  failures = 0;
  private readonly clock: { now(): number };
  private pending = 0;
  private progressAt = 0;

  constructor(clock: { now(): number }) {
    this.clock = clock;
  }

  /** How long the store has answered none of the pending reads, in milliseconds. */
  get stall(): number {
    return this.pending === 0 ? 0 : this.clock.now() - this.progressAt;
  }

  track<T>(read: Promise<T>): Promise<T> {
    if (this.pending++ === 0) this.progressAt = this.clock.now();
    const end = (failures: number): void => {
      this.failures += failures;
      if (--this.pending > 0) this.progressAt = this.clock.now();
    };
    read.then(
      () => end(0),
      () => end(1),
    );
    return read;
  }
}
