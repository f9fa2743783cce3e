/** The health and metrics of a Raft group that this process has started. */
import type { NodeId } from '@troupe/protocol';
import { majorityOf } from '@troupe/quorum';
import {
  catchesUp,
  countLeaderChanges,
  type GroupView,
  type Lifetime,
  type MemberView,
  type StorageOption,
} from '@troupe/service-kit';
import { membersBehind } from '@troupe/service-kit/internal';
import { membersOf, type RaftStatus } from '../index.ts';
import { answered, type Members, type Statuses } from './client/members.ts';
import type { RaftHandle } from './handle.ts';

export function monitorGroup(
  lifetime: Lifetime,
  handle: Pick<RaftHandle<never, never, unknown, unknown>, 'status' | 'watch' | 'checks' | 'roster'>,
  isClustered: boolean,
  storage: StorageOption,
  atStart: readonly RaftStatus[],
): void {
  const onLeader = countLeaderChanges(lifetime, 'raft');
  const isCatchingUp = catchesUp();
  for (const { leader, term } of atStart) onLeader(leader, term);
  handle.watch(
    ({ indication }) => indication.kind === 'leader-changed' && onLeader(indication.leader, indication.term),
  );
  const { host } = lifetime;
  let earlierGoal = Number.POSITIVE_INFINITY;
  const inspect = async (timeout: number): Promise<GroupView> => {
    const deadline = host.now() + timeout;
    const statuses = await handle.status({ timeout });
    const leader = leaderIn(statuses);
    const left = deadline - host.now();
    let behind = new Set<NodeId>();
    if (leader !== undefined) {
      // A new leader does not know yet how much of its log is committed.
      const committed = leader.commitTerm === leader.term ? leader.commitIndex : leader.lastLogIndex;
      // If an unresponsive member has used up the time, the others cannot be asked again.
      const goal = left < timeout / 4 ? Math.min(committed, earlierGoal) : committed;
      earlierGoal = committed;
      behind = await followersBehind(lifetime, handle.roster.members, answered(statuses), leader, goal, left);
    }
    return { isClustered, mustSurviveLoss: true, ...viewOf(statuses, behind, isCatchingUp) };
  };
  handle.checks.monitorGroup(storage, (timeout) => handle.roster.record.complete(inspect(timeout), timeout));
}

const leaderIn = (statuses: Statuses): RaftStatus | undefined =>
  answered(statuses)
    .filter(({ role }) => role === 'leader')
    .sort((a, b) => b.term - a.term)[0];

/** Returns the followers that do not store and acknowledge the log up to `goal` in time. */
function followersBehind(
  { host }: Lifetime,
  members: Members,
  answers: readonly RaftStatus[],
  leader: RaftStatus,
  goal: number,
  timeout: number,
): Promise<Set<NodeId>> {
  const hasReached = (own: RaftStatus, { progress }: RaftStatus): boolean =>
    own.leader !== null &&
    !own.isRestoring &&
    Math.min(own.durableIndex, progress.find(({ node }) => node === own.self)?.matchIndex ?? goal) >= goal;
  const followers = answers.filter((each) => each !== leader && membersOf(leader.configuration).includes(each.self));
  const trailing = followers.filter((each) => !hasReached(each, leader)).map(({ self }) => self);
  return membersBehind(host, trailing, timeout, async (id, left) =>
    hasReached(...(await Promise.all([members.statusOf(id, left), members.statusOf(leader.self, left)]))),
  );
}

function viewOf(
  statuses: Statuses,
  behind: ReadonlySet<NodeId>,
  isCatchingUp: ReturnType<typeof catchesUp>,
): Omit<GroupView, 'isClustered'> {
  const answers = answered(statuses);
  const leader = leaderIn(statuses);
  // A restarted member does not know what is committed, and a removed one keeps the configuration of its removal.
  const latest = leader ?? answers.toSorted((a, b) => b.term - a.term || b.lastLogIndex - a.lastLogIndex)[0];
  const problemOf = (id: NodeId): string | undefined => {
    const status = statuses.get(id) ?? new Error('It has not been found.');
    return status instanceof Error ? status.message : (status.diskFailure ?? undefined);
  };
  const ids = latest === undefined ? [...statuses.keys()] : membersOf(latest.configuration);
  const { voters = ids, outgoing = [] } = latest?.configuration ?? {};
  const spare = (half: readonly NodeId[]): number =>
    half.filter((id) => !problemOf(id)).length - majorityOf(half.length);
  // A joint configuration needs a majority of both halves, so the weaker one decides.
  const counted = outgoing.length > 0 && spare(outgoing) < spare(voters) ? outgoing : voters;
  const members = ids.map((id): MemberView => {
    const member = { id, problem: problemOf(id), isVoter: counted.includes(id) };
    const status = statuses.get(id);
    if (leader === undefined) return member;
    if (status === undefined || status instanceof Error) {
      const matchIndex = leader.progress.find(({ node }) => node === id)?.matchIndex ?? 0;
      return { ...member, lag: Math.max(0, leader.commitIndex - matchIndex) };
    }
    const lag = Math.max(0, leader.commitIndex - status.lastApplied);
    const isBehind = behind.has(id);
    return { ...member, lag, isBehind, isCatchingUp: isCatchingUp(id, !isBehind && !status.isRestoring, lag) };
  });
  // A quiescent group replaces a lost leader with the next request, so it is not without one.
  const sleeping = answers.every(({ isQuiescent }) => isQuiescent) ? latest?.leader : undefined;
  return { members, quorum: majorityOf(counted.length), leader: leader?.self ?? sleeping ?? null };
}
