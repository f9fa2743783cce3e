/** The election timeout of a member whose links are too slow for its large commands. */
import type { Ticks } from '@troupe/protocol';
import { backedOffTimeout, backoffAfter, type Delay } from '@troupe/state-machine';
import type { AppendEntries } from '../messages/messages.ts';
import type { Step } from '../state.ts';

/** Returns how long a follower waits for its leader, and a leader for a quorum. It is never below the configured timeout. */
export function silenceTicksMax({ state: { volatile, settings }, now }: Step): Ticks {
  return backedOffTimeout(volatile.backoff, now, settings.electionTimeoutTicks) as Ticks;
}

export function noteDelay({ state: { volatile, settings }, now }: Step, delay: Delay): void {
  const backoff = backoffAfter(volatile.backoff, now, settings.electionTimeoutTicks, delay);
  if (backoff !== volatile.backoff) volatile.backoff = backoff;
}

/** Checks whether a message arrived after the normal election timeout, or after its term. */
export function noteIfLate(step: Step, { term, entries }: AppendEntries): void {
  const { durable, volatile, settings } = step.state;
  // A member that has just started has not waited for any leader.
  const waited = term < durable.term ? Number.POSITIVE_INFINITY : step.now - (volatile.ledAt || step.now);
  if (waited <= settings.electionTimeoutTicks) return;
  noteDelay(step, { term, bytes: entries.reduce((sum, { bytes }) => sum + bytes, 0), waited });
}
