import type { Milliseconds } from '@troupe/actors';

/** The pause before the second retry, and the longest pause. The first retry has none. */
const PAUSE_MIN: Milliseconds = 1_000;
export const PAUSE_MAX: Milliseconds = 60_000;

/** Spaces out the retries of something that costs a new thread. */
export class Backoff {
  /** The number of consecutive failures. Attempts that ran concurrently count as one. */
  failures = 0;
  retryAt: Milliseconds = 0;
  private failedAt: Milliseconds = 0;

  /** Whether an attempt was already in progress at the last failure that counted. */
  covers(startedAt: Milliseconds): boolean {
    return this.failures > 0 && startedAt < this.failedAt;
  }

  onFailed(startedAt: Milliseconds, now: Milliseconds): void {
    if (this.covers(startedAt)) return;
    this.failedAt = now;
    this.retryAt = this.failures === 0 ? 0 : now + Math.min(PAUSE_MIN * 2 ** (this.failures - 1), PAUSE_MAX);
    this.failures++;
  }

  reset(): void {
    this.failures = this.retryAt = 0;
  }
}
