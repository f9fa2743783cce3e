/**
 * Majority quorums. These pure functions run on every acknowledgement, so they allocate nothing for up to
 * `SCRATCH_VOTERS` voters.
 *
 * An empty voter set agrees to everything, so the empty half of a joint configuration never blocks the other. A caller
 * that can have no voters at all must check for that case itself.
 */
import type { NodeId } from '@troupe/protocol';

/** The state of an election. It is `'pending'` while the missing votes can still change the outcome. */
export type VoteResult = 'won' | 'lost' | 'pending';

/** With more voters than this, each call allocates an array. */
const SCRATCH_VOTERS = 9;
const scratch = new Float64Array(SCRATCH_VOTERS);

/** Returns the size of the smallest majority of `voters` voters. */
export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/**
 * Returns the highest log index that a majority has stored, or `Infinity` if there are no voters. The caller must check
 * that the entry at that index is from the leader's current term (§5.4.2).
 *
 * @param voters The voters, without duplicates.
 * @param matchOf Returns the index up to which a voter's log is durable and matches the leader's, or 0 if none. It must
 * not call `committedIndex`, which reuses a scratch array.
 * @paper Raft §5.3
 */
export function committedIndex(voters: readonly NodeId[], matchOf: (node: NodeId) => number): number {
  const count = voters.length;
  if (count === 0) return Number.POSITIVE_INFINITY;
  const descending = count <= SCRATCH_VOTERS ? scratch : new Float64Array(count);
  for (let filled = 0; filled < count; filled++) {
    const match = matchOf(voters[filled] as NodeId);
    let index = filled;
    for (; index > 0 && (descending[index - 1] as number) < match; index--) {
      descending[index] = descending[index - 1] as number;
    }
    descending[index] = match;
  }
  return descending[majorityOf(count) - 1] as number;
}

/**
 * Tallies an election. It is won once a majority has granted its vote, and lost once that is no longer possible. An
 * election with no voters is won.
 *
 * @param voters The voters, without duplicates. Votes from other nodes are not counted.
 * @param voteOf Returns true if the node granted its vote, false if it rejected, or `undefined` if it has not replied.
 * @paper Raft §5.2
 */
export function voteResult(voters: readonly NodeId[], voteOf: (node: NodeId) => boolean | undefined): VoteResult {
  if (voters.length === 0) return 'won';
  let granted = 0;
  let rejected = 0;
  for (const voter of voters) {
    const vote = voteOf(voter);
    if (vote === true) granted++;
    else if (vote === false) rejected++;
  }
  const needed = majorityOf(voters.length);
  if (granted >= needed) return 'won';
  return voters.length - rejected < needed ? 'lost' : 'pending';
}
