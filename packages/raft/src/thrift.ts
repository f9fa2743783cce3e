/**
 * Thrifty replication: while small proposals follow one another closely, a leader sends each at once to a quorum alone. The other voters
 * are spares, and get what has gathered in one message, for one sync. Where members share processors or a disk, the quorum has
 * more of both.
 *
 * To the protocol that is a slow link, so nothing that it promises changes. A member of the quorum that stalls delays a commit by
 * `thriftyTicks` at most: then the spares get it, and one of them takes its place.
 */
import { jointVoteResult } from '@troupe/quorum';
import { configurationOf } from './members.ts';
import { replicate } from './replication.ts';
import type { Leadership, Step } from './state.ts';

/** Up to a page, a proposal costs its messages and syncs; beyond, its bytes, and those a spare takes all the same. @units bytes */
const SMALL_BYTES = 4_096;

/**
 * Sends what was just proposed. Spares get it too where their time would not last for two more such pauses: so the timer is for
 * longer ones alone, and whoever answers this first is in the next quorum.
 *
 * @param pause since the entry before. @units ticks
 */
export function replicateProposed(step: Step, leadership: Leadership, bytes: number, pause: number): void {
  const { sparingSince } = leadership;
  const waited = sparingSince === null ? 0 : step.now - sparingSince;
  if (bytes > SMALL_BYTES || waited + 2 * pause >= step.state.settings.thriftyTicks)
    return endSparing(step, leadership);
  if (sparingSince === null) beginSparing(step, leadership);
  replicate(step, leadership);
}

/** Everybody gets what it lacks. Harmless where nobody is spared. */
export function endSparing(step: Step, leadership: Leadership): void {
  leadership.sparingSince = null;
  for (const peer of leadership.peers) peer.isSpare = false;
  replicate(step, leadership);
}

/** The quorum is of those who keep up: they have all that is committed. One that is being caught up is never held back. */
function beginSparing(step: Step, leadership: Leadership): void {
  const { settings, volatile } = step.state;
  const { commitIndex, disk } = volatile;
  const { voters, outgoing } = configurationOf(step);
  const quorum = disk.durableIndex >= commitIndex ? [settings.self] : [];
  const isEnough = (): boolean => jointVoteResult(voters, outgoing, (node) => quorum.includes(node)) === 'won';
  const streaming = leadership.peers.filter(
    ({ gets, state, nextIndex }) => gets === 'appended' && state === 'replicate' && nextIndex > commitIndex,
  );
  for (const { node, matchIndex } of streaming) if (matchIndex >= commitIndex && !isEnough()) quorum.push(node);
  const spares = streaming.filter(({ node }) => !quorum.includes(node));
  if (spares.length === 0 || !isEnough()) return;
  for (const spare of spares) spare.isSpare = true;
  leadership.sparingSince = step.now;
  step.out.setTimer('spares', settings.thriftyTicks);
}
