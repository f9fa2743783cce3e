/** Enforces fencing tokens at the resource that a lock protects. */
import { assertOption } from '@troupe/protocol';
import { lockError } from './errors.ts';

/** Identifies one grant of a lock. It is plain data, so it can be sent in a message or stored. */
export interface Fence {
  readonly key: string;
  /** The fencing token: a positive integer that is higher for each later grant of the key. */
  readonly token: number;
}

/**
 * Rejects a write from a former holder once a later holder has written. Check the token and write in one synchronous
 * step, or in one transaction.
 *
 * @example
 * ```ts
 * const guard = new FencingGuard();
 * guard.check({ key: 'account:7', token: 34 });
 * guard.accepts({ key: 'account:7', token: 33 }); // false
 * ```
 */
export class FencingGuard {
  /** The highest token seen for each key. Keep it as long as the protected data. */
  readonly highest: Map<string, number>;

  /** @param highest a map to update in place, such as a field of an actor's state */
  constructor(highest: Map<string, number> = new Map()) {
    assertOption(highest instanceof Map, 'the argument of FencingGuard to be a Map', highest);
    this.highest = highest;
  }

  /**
   * Records the token and returns true, unless a higher one has been seen for the key.
   *
   * @throws TROUPE_CORE_OPTIONS if the key or the token is malformed
   */
  accepts(fence: Fence): boolean {
    assertOption(typeof fence?.key === 'string', 'the key of a fence to be a string', fence?.key);
    const { key, token } = fence;
    assertOption(Number.isSafeInteger(token) && token > 0, 'a fencing token to be a positive integer', token);
    if (token < (this.highest.get(key) ?? 0)) return false;
    this.highest.set(key, token);
    return true;
  }

  /**
   * Like `accepts`, but throws instead of returning false.
   *
   * @throws TROUPE_LOCK_STALE_TOKEN, TROUPE_CORE_OPTIONS
   */
  check(fence: Fence): void {
    if (this.accepts(fence)) return;
    const { key, token } = fence;
    const highest = this.highest.get(key);
    const message = `The fencing token ${token} of the lock '${key}' is stale: the resource has seen ${highest}. Acquire the lock again before writing. If the new token is stale too, the backend has lost data: open the handle with 'minToken: ${highest}'.`;
    throw lockError('TROUPE_LOCK_STALE_TOKEN', message, { key, token, highest });
  }
}
