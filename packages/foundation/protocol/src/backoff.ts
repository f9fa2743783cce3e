/** The exponential backoff of every service, and the errors that are worth another attempt. */
import { isTroupeError } from './error.ts';
import type { ErrorKind } from './error-kind.ts';

/** @internal The range of the pauses between attempts, in any one unit. */
export interface PauseRange {
  readonly min: number;
  readonly max: number;
  /** @default 2 */
  readonly factor?: number;
}

/** Returns the pause that follows `earlier` pauses. The first is `min`, and none exceeds `max`. */
export function pauseAfter({ min, max, factor = 2 }: PauseRange, earlier: number): number {
  // The power can overflow, and 0 * Infinity is NaN.
  return min === 0 ? 0 : Math.min(max, min * factor ** earlier);
}

/** Returns the same series as `pauseAfter`, for a caller that keeps its last pause. That is 0 before the first. */
export function nextPause({ min, max, factor = 2 }: PauseRange, previous: number): number {
  return Math.min(Math.max(min, factor * previous), max);
}

const TRANSIENT: readonly ErrorKind[] = ['unavailable', 'outcome-unknown', 'timeout', 'overloaded'];

/** Whether the same call may succeed later. It may have had an effect, so repeat only an idempotent call. */
export function isTransient(error: unknown): boolean {
  return isTroupeError(error) && TRANSIENT.includes(error.kind);
}
