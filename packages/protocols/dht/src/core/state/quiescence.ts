/**
 * Slows anti-entropy and the search for tombstones while a member's keys do not change and agree with those of its peers.
 * The work never stops, so convergence does not depend on this decision.
 */
import type { DhtState, Step } from './state.ts';

/** A member is quiescent after this many times `retryTicks` without a change. */
const QUIET_PERIODS = 50;
/** The factor by which a quiescent member lengthens the intervals of its periodic work. */
const SLOWDOWN = 20;

/** Returns the interval to use for periodic work. */
export function intervalOf({ isQuiescent }: DhtState, ticks: number): number {
  return isQuiescent ? SLOWDOWN * ticks : ticks;
}

/** Runs on every tick. Work that was postponed becomes due when the member stops being quiescent. */
export function updateQuiescence({ state, now }: Step): void {
  const { view, store, suspected, settings, due } = state;
  const hasWork = view.me === null || view.ring.next !== null || suspected.length > 0 || store.tombstones.size > 0;
  if (state.hasChanged || hasWork) state.changedAt = now;
  state.hasChanged = false;
  const wasQuiescent = state.isQuiescent;
  state.isQuiescent = now - state.changedAt >= QUIET_PERIODS * settings.retryTicks;
  if (!wasQuiescent || state.isQuiescent) return;
  due.antiEntropy = Math.min(due.antiEntropy, now);
  due.purge = Math.min(due.purge, now);
}
