/**
 * Who is to get a vote runs, and has what is committed. Else the quorum may be lost by that very change, and no other can be
 * made without one: 1. n1 alone adds the voter n2, which does not exist; 2. the quorum of two is n1 and n2; 3. not even the
 * removal of n2 is ever committed. etcd calls it a strict reconfiguration check.
 *
 * @paper Ongaro's thesis §4.2.1
 */
import type { NodeId } from '@troupe/protocol';
import { majorityOf } from '@troupe/quorum';
import {
  type LogPosition,
  type MembershipChange,
  membersOf,
  type NodeChange,
  type RaftRequest,
  type RaftStatus,
  type Term,
} from '@troupe/raft';
import { type RequestOptions, TIMEOUT_DEFAULT, UNRESPONSIVE_MILLISECONDS } from '@troupe/replication';
import { raftError } from '../errors.ts';
import type { Members } from './members.ts';
import { clientErrors } from './rejections.ts';

/** What is no change at all is for the leader to refuse. */
function nodeChangesIn(change: MembershipChange): readonly NodeChange[] {
  const { kind, change: one, changes } = (change ?? {}) as { kind?: string; change?: unknown; changes?: unknown };
  const all = kind === 'simple' ? [one] : kind === 'joint' && Array.isArray(changes) ? changes : [];
  return (all as (NodeChange | null | undefined)[]).filter((each) => each != null);
}

/** Those who get a vote by a change. */
export function votesGivenBy(change: MembershipChange): readonly NodeChange[] {
  return nodeChangesIn(change).filter(({ kind }) => kind === 'add-voter' || kind === 'add-witness');
}

/** @throws (rejects) TROUPE_RAFT_MEMBER_UNKNOWN, TROUPE_RAFT_NOT_CAUGHT_UP, TROUPE_RAFT_CANCELLED; of a witness, why it does not run */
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
 * Of the voters that a change leaves, a quorum is heard of. 1. n3 is down, and n2 is removed; 2. n1 needs n3 to commit that, and tells n2
 * nothing before; 3. n2 needs n1's vote, whose log is longer: nobody leads until n3 is back, if ever.
 *
 * @returns the voters before the change, of whom alone that holds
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
  const isLeft = await shown(members, options, ({ self, configuration, progress }) => {
    ({ voters } = configuration);
    const kept = voters.filter((voter) => !changes.some(({ node }) => node === voter));
    silent = kept.filter(
      (voter) => voter !== self && !progress.some(({ node, isActive }) => node === voter && isActive),
    );
    const count = kept.length + given.length;
    // To leave nobody is for the leader to refuse.
    return count === 0 || count - silent.length >= majorityOf(count);
  });
  if (isLeft) return voters;
  throw raftError(
    'TROUPE_RAFT_QUORUM_SILENT',
    `Expected a quorum of the voters that are left to be heard of, got silence from ${silent.join(', ')}. Nothing was changed. Start them again or remove them first; handle.changeMembership does it all the same with 'force'.`,
    { silent },
  );
}

/**
 * What is committed, which a member that joins must be told before it runs: its vote could make a leader of one that lacks it. A leader's
 * own word is not enough, as it may have hung while another has led: a quorum confirms one after the question, as for a read.
 *
 * One that is a member still, and has lost its disk, is refused. 1. n2 votes for n5 in term 3, and loses its disk; 2. n2 joins anew by what
 * n1 has committed in term 1, and has n3 commit in term 2; 3. n4, which lacks that, votes for n5 too: with the old vote of n2 it leads,
 * and has other entries in that place. Who knows that n2 was removed does not vote for one who does not.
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
 * The status of a leader that a quorum has confirmed, and that has committed that this one is no member.
 *
 * @throws (rejects) TROUPE_RAFT_INVALID_CHANGE where it is one; TROUPE_RAFT_NO_LEADER, TROUPE_RAFT_CANCELLED
 */
export async function confirmedWithout(members: Members, node: NodeId, options: RequestOptions): Promise<RaftStatus> {
  let last: RaftStatus | undefined;
  let before: { readonly term: Term; readonly isIn: boolean; readonly goal: number } | undefined;
  await shown(members, options, async (status) => {
    const { self, term, configuration, lastLogIndex, commitIndex } = status;
    const isIn = membersOf(configuration).includes(node);
    if (before?.term !== term || before.isIn !== isIn) {
      const outcome = await members.ask(self, READ_INDEX, UNRESPONSIVE_MILLISECONDS);
      // Up to the end of its log: a removal that it shows may yet come to nothing.
      if (outcome.kind === 'replied' && outcome.reply.kind === 'read')
        before = { term, isIn, goal: Math.max(outcome.reply.index, lastLogIndex) };
      return false;
    }
    if (commitIndex < before.goal) return false;
    if (isIn) throw isMember(node);
    last = status;
    return true;
  });
  if (last === undefined) throw clientErrors.timedOut(members.whyNoLeader);
  return last;
}

const READ_INDEX: RaftRequest = { kind: 'read', queries: [], consistency: 'read-index' };

async function caughtUp(members: Members, node: NodeId, options: RequestOptions): Promise<void> {
  // It is always a little behind a busy leader: it has caught up once it has what was committed a look ago.
  let goal = Number.POSITIVE_INFINITY;
  const isThere = await shown(members, options, ({ self, progress, commitIndex }) => {
    const peer = progress.find((each) => each.node === node);
    if (self === node) return true;
    if (peer === undefined) throw notCaughtUp(node, 'one that is no member yet. Add it as a learner first');
    if (peer.isActive && peer.matchIndex >= Math.min(goal, commitIndex)) return true;
    goal = commitIndex;
    return false;
  });
  if (isThere) return;
  throw notCaughtUp(
    node,
    'one that lacks some of it, or is silent. See by handle.status() what keeps it, or give more time',
  );
}

/** Looks at the leader until it is as it should be. False where that does not come in time. */
async function shown(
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
  if (status?.role === 'leader') return status;
  members.reportFailure(leader, status?.leader ?? null);
  return undefined;
}

function isMember(node: NodeId): Error {
  return raftError(
    'TROUPE_RAFT_INVALID_CHANGE',
    `Expected one that is no member yet, got ${node}, which is one. Where it has its store, name it among the nodes of the next start; where it has lost that, handle.remove it first: nobody knows what it has promised.`,
    { node },
  );
}

function notCaughtUp(node: NodeId, got: string): Error {
  return raftError(
    'TROUPE_RAFT_NOT_CAUGHT_UP',
    `Expected ${node} to have what is committed before it gets a vote, got ${got}. Nobody's vote has changed.`,
    { node },
  );
}
