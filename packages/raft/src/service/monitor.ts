/** The health and metrics of a Raft group that this process has started. */
import type { NodeId } from '@troupe/protocol';
import {
  addCheck,
  catchesUp,
  countLeaderChanges,
  type GroupView,
  groupFindings,
  type Lifetime,
  type MemberView,
  type StorageOption,
  watchStoreSize,
} from '@troupe/service-kit';
import { membersOf, type RaftStatus } from '../index.ts';
import type { RaftHandle } from './handle.ts';

type Statuses = ReadonlyMap<NodeId, RaftStatus | Error>;

export function monitorGroup(
  lifetime: Lifetime,
  handle: Pick<RaftHandle<never, never, unknown, unknown>, 'status' | 'watch' | 'checks'>,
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
  handle.checks.monitor();
  watchStoreSize(lifetime, 'raft', storage);
  addCheck(lifetime, 'raft', async ({ timeout }) =>
    groupFindings(lifetime, 'raft', { isClustered, ...viewOf(await handle.status({ timeout }), isCatchingUp) }),
  );
}

function viewOf(statuses: Statuses, isCatchingUp: ReturnType<typeof catchesUp>): Omit<GroupView, 'isClustered'> {
  const answers = [...statuses.values()].filter((status): status is RaftStatus => !(status instanceof Error));
  const [leader] = answers.filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term);
  const latest = leader ?? answers.toSorted((a, b) => b.term - a.term || b.commitIndex - a.commitIndex)[0];
  const problemOf = (id: NodeId): string | undefined => {
    const status = statuses.get(id) ?? new Error('It has not been found.');
    return status instanceof Error ? status.message : (status.diskFailure ?? undefined);
  };
  const ids = latest === undefined ? [...statuses.keys()] : membersOf(latest.configuration);
  const { voters = ids, outgoing = [] } = latest?.configuration ?? {};
  const spare = (half: readonly NodeId[]): number => half.filter((id) => !problemOf(id)).length - majorityOf(half);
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
    return { ...member, lag, isCatchingUp: isCatchingUp(id, status.leader !== null && !status.isRestoring, lag) };
  });
  // A quiescent group replaces a lost leader with the next request, so it is not without one.
  const sleeping = answers.every(({ isQuiescent }) => isQuiescent) ? latest?.leader : undefined;
  return { members, quorum: majorityOf(counted), leader: leader?.self ?? sleeping ?? null };
}

const majorityOf = (voters: readonly NodeId[]): number => Math.floor(voters.length / 2) + 1;
