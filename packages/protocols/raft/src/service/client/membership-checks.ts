/**
 * Safety checks before a membership change, like etcd's strict reconfiguration check. A new voter must be running and
 * caught up. Otherwise the change can cost the quorum permanently: if a single member adds a voter that does not exist,
 * not even its removal can commit.
 *
 * @paper Ongaro's thesis §4.2.1
 */
import type { NodeId } from '@troupe/protocol';
import { majorityOf } from '@troupe/quorum';
import { UNRESPONSIVE_MILLISECONDS } from '@troupe/replication';
import { type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import {
  type LogPosition,
  type MembershipChange,
  membersOf,
  type NodeChange,
  type RaftRequest,
  type RaftStatus,
  type Term,
} from '../../index.ts';
import { raftError } from '../errors.ts';
import type { Members } from './members.ts';
import { clientErrors } from './rejections.ts';

/** Tolerates a malformed change, which the leader rejects. */
export function nodeChangesIn(change: MembershipChange): readonly NodeChange[] {
  const { kind, change: one, changes } = (change ?? {}) as { kind?: string; change?: unknown; changes?: unknown };
  const all = kind === 'simple' ? [one] : kind === 'joint' && Array.isArray(changes) ? changes : [];
  return (all as (NodeChange | null | undefined)[]).filter((each) => each != null);
}

/** Returns the node changes that add a voter or a witness. */
export function votesGivenBy(change: MembershipChange): readonly NodeChange[] {
  return nodeChangesIn(change).filter(({ kind }) => kind === 'add-voter' || kind === 'add-witness');
}

/**
 * @throws (rejects) TROUPE_RAFT_MEMBER_UNKNOWN, TROUPE_RAFT_NOT_CAUGHT_UP, TROUPE_RAFT_CANCELLED, or the reason why a
 * witness is not running
 */
export async function mustBeFitToVote(
  members: Members,
  { kind, node }: NodeChange,
  options: RequestOptions,
): Promise<void> {
  members.ref(node);
  if (kind !== 'add-witness') return await caughtUp(members, node, options);
  const outcome = await members.askWhileOpen(
    node,
    { kind: 'status' },
    options.timeout ?? TIMEOUT_DEFAULT,
    options.signal,
  );
  if (outcome.kind !== 'replied') throw outcome.error;
}

/**
 * Checks that a quorum of the remaining voters is responsive. If n3 is down and n2 is removed, n1 cannot commit the
 * removal. n2 cannot be elected either, because n1's log is longer, so there is no leader until n3 returns.
 *
 * @returns the voters before the change, for which the check holds
 * @throws (rejects) TROUPE_RAFT_QUORUM_SILENT, TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_CANCELLED
 */
export async function mustLeaveQuorum(
  members: Members,
  change: MembershipChange,
  options: RequestOptions,
): Promise<readonly NodeId[]> {
  const changes = nodeChangesIn(change);
  const given = votesGivenBy(change).map(({ node }) => node);
  let voters: readonly NodeId[] = [];
  let silent: readonly NodeId[] = [];
  const isLeft = await pollLeader(members, options, ({ self, configuration, progress }) => {
    ({ voters } = configuration);
    const kept = voters.filter((voter) => !changes.some(({ node }) => node === voter));
    silent = kept.filter(
      (voter) => voter !== self && !progress.some(({ node, isActive }) => node === voter && isActive),
    );
    const count = kept.length + given.length;
    // The leader rejects a change that leaves no voters.
    return count === 0 || count - silent.length >= majorityOf(count);
  });
  if (isLeft) return voters;
  throw raftError(
    'TROUPE_RAFT_QUORUM_SILENT',
    `The change would leave no responsive quorum, because these voters do not answer: ${silent.join(', ')}. Nothing was changed. Restart or remove them first, or pass 'force' to handle.changeMembership.`,
    { silent },
  );
}

/**
 * Returns the committed position that a joining member must know before it runs. Otherwise its vote could elect a
 * candidate that lacks committed entries. The leader is confirmed by a quorum, as for a read, because it may have been
 * deposed while it hung.
 *
 * A node that is still a member is rejected, even if it has lost its disk. 1. n2 votes for n5 in term 3 and loses its
 * disk. 2. n2 rejoins, and helps n3 to commit in term 2. 3. n4 also votes for n5, which wins with n2's old vote and
 * overwrites that entry. A member that knows of n2's removal never votes for a candidate that does not.
 *
 * @throws (rejects) TROUPE_RAFT_INVALID_CHANGE, TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_CANCELLED
 */
export async function committedBefore(
  members: Members,
  joining: NodeId,
  options: RequestOptions,
): Promise<LogPosition> {
  const { commitIndex, commitTerm } = await confirmedWithout(members, joining, options);
  return { index: commitIndex, term: commitTerm };
}

/**
 * Returns the status of a leader that a quorum has confirmed, and whose committed configuration excludes `node`.
 *
 * @throws (rejects) TROUPE_RAFT_INVALID_CHANGE if `node` is a member, TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_CANCELLED
 */
export async function confirmedWithout(members: Members, node: NodeId, options: RequestOptions): Promise<RaftStatus> {
  const status = await confirmedStatus(members, node, options);
  if (membersOf(status.configuration).includes(node)) throw isMember(node);
  return status;
}

/**
 * Returns the status of a leader that a quorum has confirmed, once it is committed whether `node` is a member.
 *
 * @throws (rejects) TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_CANCELLED
 */
export async function confirmedStatus(members: Members, node: NodeId, options: RequestOptions): Promise<RaftStatus> {
  let last: RaftStatus | undefined;
  let before: { readonly term: Term; readonly isIn: boolean; readonly goal: number } | undefined;
  await pollLeader(members, options, async (status) => {
    const { self, term, configuration, lastLogIndex, commitIndex } = status;
    const isIn = membersOf(configuration).includes(node);
    if (before?.term !== term || before.isIn !== isIn) {
      const outcome = await members.ask(self, READ_INDEX, UNRESPONSIVE_MILLISECONDS);
      // Wait for its whole log to commit, because an uncommitted removal may be reverted.
      if (outcome.kind === 'replied' && outcome.reply.kind === 'read')
        before = { term, isIn, goal: Math.max(outcome.reply.index, lastLogIndex) };
      return false;
    }
    if (commitIndex < before.goal) return false;
    last = status;
    return true;
  });
  if (last === undefined) throw clientErrors.timedOut(members.whyNoLeader);
  return last;
}

const READ_INDEX: RaftRequest = { kind: 'read', queries: [], consistency: 'read-index' };

async function caughtUp(members: Members, node: NodeId, options: RequestOptions): Promise<void> {
  // A learner always trails a busy leader. It has caught up once it has what was committed at the previous poll.
  let goal = Number.POSITIVE_INFINITY;
  const isThere = await pollLeader(members, options, ({ self, progress, commitIndex }) => {
    const peer = progress.find((each) => each.node === node);
    if (self === node) return true;
    if (peer === undefined) throw notCaughtUp(node, 'it is not a member yet. Add it as a learner first');
    if (peer.isActive && peer.matchIndex >= Math.min(goal, commitIndex)) return true;
    goal = commitIndex;
    return false;
  });
  if (isThere) return;
  throw notCaughtUp(node, 'it lacks committed entries or is unresponsive. Check handle.status(), or allow more time');
}

/** Polls the leader's status until `isWell` accepts it. Returns false on timeout. */
async function pollLeader(
  members: Members,
  { timeout = TIMEOUT_DEFAULT, signal }: RequestOptions,
  isWell: (leader: RaftStatus) => boolean | Promise<boolean>,
): Promise<boolean> {
  const deadline = members.now() + timeout;
  let isLed = false;
  while (members.now() < deadline) {
    members.mustBeOpen();
    if (signal?.aborted === true) throw clientErrors.cancelled(signal);
    const status = await leaderStatus(members);
    if (status !== undefined) {
      isLed = true;
      if (await isWell(status)) return true;
    }
    await members.pause();
  }
  if (!isLed) throw clientErrors.timedOut(members.whyNoLeader);
  return false;
}

async function leaderStatus(members: Members): Promise<RaftStatus | undefined> {
  const { leader } = members;
  if (leader === null) {
    members.findLeader();
    return undefined;
  }
  const outcome = await members.ask(leader, { kind: 'status' }, UNRESPONSIVE_MILLISECONDS);
  const status = outcome.kind === 'replied' && outcome.reply.kind === 'status' ? outcome.reply.status : undefined;
  if (status?.isQuiescent === true) {
    // Its view of the other members is out of date.
    members.wake(leader);
    return undefined;
  }
  if (status?.role === 'leader') return status;
  members.reportFailure(leader, status?.leader ?? null);
  return undefined;
}

function isMember(node: NodeId): Error {
  return raftError(
    'TROUPE_RAFT_INVALID_CHANGE',
    `${node} is already a member. If it still has its store, list it in the next start. If it has lost its store, call handle.replaceMember, because its earlier votes are unknown.`,
    { node },
  );
}

function notCaughtUp(node: NodeId, got: string): Error {
  return raftError('TROUPE_RAFT_NOT_CAUGHT_UP', `Cannot make ${node} a voter: ${got}. No votes have changed.`, {
    node,
  });
}
