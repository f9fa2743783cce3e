/**
 * Decides whether a thread of the pool polls before it sleeps. Waking a thread takes longer than a small task. But polling is wasted
 * if the other side is slow, and delays that side if both share a CPU core, so it becomes rare while it fails.
 */

import type { Milliseconds } from '@troupe/actors';

/** The longest wait that is spent polling. */
export const POLL_MAX: Milliseconds = 0.1;
/** The most waits between two attempts. */
const SKIPS_MAX = 128;

export class Polling {
  private skips = 0;
  private skipsLeft = 0;

  isWorthTrying(): boolean {
    if (this.skipsLeft === 0) return true;
    this.skipsLeft--;
    return false;
  }

  onEnded(hasSucceeded: boolean): void {
    this.skips = hasSucceeded ? this.skips >> 1 : Math.min(2 * this.skips + 1, SKIPS_MAX);
    if (!hasSucceeded) this.skipsLeft = this.skips;
  }
}
