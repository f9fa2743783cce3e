/**
 * Quorums for a joint configuration, which needs separate majorities of the old and the new voters. If `outgoing` is
 * empty, `incoming` decides alone.
 *
 * @paper Raft §6; Ongaro's thesis §4.3
 */
import type { NodeId } from '@troupe/protocol';
import { committedIndex, type VoteResult, voteResult } from './majority.ts';

/** Returns the highest log index that majorities of both voter sets have stored. A node in both sets counts in each. */
export function jointCommittedIndex(
  incoming: readonly NodeId[],
  outgoing: readonly NodeId[],
  matchOf: (node: NodeId) => number,
): number {
  return Math.min(committedIndex(incoming, matchOf), committedIndex(outgoing, matchOf));
}

/** Tallies a joint election. It is won if both voter sets are won, and lost as soon as either is lost. */
export function jointVoteResult(
  incoming: readonly NodeId[],
  outgoing: readonly NodeId[],
  voteOf: (node: NodeId) => boolean | undefined,
): VoteResult {
  const one = voteResult(incoming, voteOf);
  const other = voteResult(outgoing, voteOf);
  if (one === other) return one;
  return one === 'lost' || other === 'lost' ? 'lost' : 'pending';
}
