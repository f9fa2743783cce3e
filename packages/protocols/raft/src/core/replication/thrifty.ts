/**
 * Thrifty replication. While small proposals arrive in quick succession, the leader sends each immediately to a quorum
 * only. The other voters (spares) receive the accumulated entries in one message, with one sync. This frees CPU and
 * disk time when members share a machine.
 *
 * To the protocol this is only a slow link, so no guarantee changes. A stalled member of the quorum delays a commit by
 * at most `thriftyTicks`. The spares then receive the entries, and one replaces it.
 */
import { jointVoteResult } from '@troupe/quorum';
import { configurationOf } from '../membership/member-roles.ts';
import type { Leadership, Step } from '../state.ts';
import { replicate } from './replication.ts';

/**
 * Up to a page, a proposal's cost is its messages and syncs. Above that the cost is its bytes, which deferring does not
 * save. @units bytes
 */
const SMALL_BYTES = 4_096;

/**
 * Replicates a new proposal. Spares receive it too if their deadline is less than two more pauses away, so the timer is
 * needed only after longer pauses. The first followers to answer form the next quorum.
 *
 * @param pause the time since the previous entry. @units ticks
 */
export function replicateProposed(step: Step, leadership: Leadership, bytes: number, pause: number): void {
  const { sparingSince } = leadership;
  const waited = sparingSince === null ? 0 : step.now - sparingSince;
  if (bytes > SMALL_BYTES || waited + 2 * pause >= step.state.settings.thriftyTicks)
    return endThrifty(step, leadership);
  if (sparingSince === null) beginThrifty(step, leadership);
  replicate(step, leadership);
}

/** Sends every peer the entries that it lacks. It is harmless if there are no spares. */
export function endThrifty(step: Step, leadership: Leadership): void {
  leadership.sparingSince = null;
  for (const peer of leadership.peers) peer.isSpare = false;
  replicate(step, leadership);
}

/** Picks a quorum from the voters that have everything committed. A follower that is catching up is never held back. */
function beginThrifty(step: Step, leadership: Leadership): void {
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
