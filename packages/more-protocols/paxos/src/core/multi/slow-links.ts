/** The election timeout of a node whose links are too slow for its large commands. */
import { backedOffTimeout, backoffAfter, type Delay } from '@troupe/state-machine';
import type { PaxosState } from './state.ts';

/** Returns the configured election timeout, or a multiple of it. */
export function electionTimeoutOf({ backoff, now, settings }: PaxosState): number {
  return backedOffTimeout(backoff, now, settings.electionTimeoutTicks);
}

export function noteDelay(state: PaxosState, delay: Delay): void {
  const backoff = backoffAfter(state.backoff, state.now, state.settings.electionTimeoutTicks, delay);
  if (backoff !== state.backoff) state.backoff = backoff;
}
