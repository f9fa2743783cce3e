/**
 * The asks received from one other node.
 *
 * Asks arrive in the order of their correlation ids. A cancellation uses a different lane and may overtake its ask, so
 * it is remembered until the ask arrives.
 */

import { actorError } from '../errors.ts';
import { InFlight } from './in-flight.ts';
import type { RemoteAskRequest } from './pending-ask.ts';

/** The most early cancellations kept per node. Beyond that, the asks are handled although no caller is waiting. */
const CANCELLED_MAX = 1 << 16;

export class RemoteAsks {
  /** Unanswered asks, by correlation id. */
  readonly open = new InFlight<RemoteAskRequest>();
  /** The correlation id of the last ask received, or 0. */
  private last = 0;
  private readonly cancelled = new Set<number>();

  add(askRequest: RemoteAskRequest): void {
    this.last = askRequest.correlation;
    this.open.add(askRequest);
  }

  /** @returns false if the ask was already answered */
  cancel(correlation: number): boolean {
    const askRequest = this.open.get(correlation);
    if (askRequest !== undefined)
      askRequest.cancel(actorError('TROUPE_ASK_CANCELLED', 'The caller is no longer waiting for the reply.'));
    else if (!this.isToCome(correlation)) return false;
    else if (this.cancelled.size < CANCELLED_MAX) this.cancelled.add(correlation);
    return true;
  }

  /** Whether this ask, which has not been delivered yet, was cancelled in flight. */
  isCancelled(correlation: number): boolean {
    return this.cancelled.has(correlation);
  }

  /** Like `isCancelled`, but also forgets the cancellation. Called when the ask is delivered. */
  takeCancelled(correlation: number): boolean {
    const { cancelled } = this;
    if (cancelled.size === 0) return false;
    // An earlier ask will never arrive. Its sender dropped it while its target was paused.
    for (const earlier of cancelled) {
      if (((correlation - earlier) | 0) <= 0) break;
      cancelled.delete(earlier);
    }
    return cancelled.delete(correlation);
  }

  /** Correlation ids wrap around at 32 bits. */
  private isToCome(correlation: number): boolean {
    return this.last === 0 || ((correlation - this.last) | 0) > 0;
  }
}
