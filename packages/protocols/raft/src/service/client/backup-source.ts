/**
 * Chooses the member that a backup copies. A machine without incremental snapshots blocks its thread while it is copied,
 * which could cost a leader its leadership, so a follower is asked if possible. Followers that are restoring a log
 * snapshot or have a failing disk are skipped.
 */
import { isTroupeError, type NodeId } from '@troupe/protocol';
import type { AskMember, MemberAnswer } from '@troupe/replication';
import { TIMEOUT_DEFAULT } from '@troupe/service-kit';
import type { RaftStatus } from '../../index.ts';
import type { Members } from './members.ts';
import type { RaftReader } from './raft-group.ts';

/** Returns the function that asks the most up-to-date follower, or the leader if `statuses` has no follower. */
export function backupSource(
  members: Members,
  leader: RaftReader,
  statuses: ReadonlyMap<NodeId, RaftStatus | Error>,
): AskMember {
  const follower = furthestFollower(statuses);
  if (follower === undefined) return (query, options) => leader.read(query, options);
  return async (query, { timeout = TIMEOUT_DEFAULT, signal }) => {
    const consistency = query.kind === 'copy-begin' || query.kind === 'copy-seal' ? 'read-index' : 'stale';
    const outcome = await members.askWhileOpen(
      follower,
      { kind: 'read', queries: [query], consistency },
      timeout,
      signal,
    );
    if (outcome.kind === 'replied')
      return outcome.reply.kind === 'read'
        ? (outcome.reply.answers[0] as MemberAnswer<unknown>)
        : { kind: 'copy-lost' };
    // With no time left, another member would make a copy that no caller waits for.
    const isLate = isTroupeError(outcome.error, 'TROUPE_ASK_TIMEOUT');
    if (isLate || signal?.aborted === true || !members.isOpen) throw outcome.error;
    return { kind: 'copy-lost' };
  };
}

function furthestFollower(statuses: ReadonlyMap<NodeId, RaftStatus | Error>): NodeId | undefined {
  let best: RaftStatus | undefined;
  for (const status of statuses.values()) {
    if (status instanceof Error || status.role === 'leader' || status.isRestoring || status.diskFailure !== null)
      continue;
    if (status.configuration.witnesses.includes(status.self)) continue;
    if (best === undefined || status.lastApplied > best.lastApplied) best = status;
  }
  return best?.self;
}
