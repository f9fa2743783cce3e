/** The health and metrics of a Paxos group that this process has started. */
import {
  addCheck,
  catchesUp,
  countLeaderChanges,
  groupFindings,
  type Lifetime,
  membersIn,
  type StorageOption,
  watchStoreSize,
} from '@troupe/service-kit';
import type { PaxosStatus } from '../index.ts';
import type { PaxosHandle } from './handle.ts';

interface Group {
  readonly isClustered: boolean;
  readonly storage: StorageOption;
  readonly acceptors: readonly string[];
  /** The larger of the quorums of the two phases. */
  readonly quorum: number;
}

export function monitorGroup(
  lifetime: Lifetime,
  handle: Pick<PaxosHandle<never, never, unknown, unknown>, 'status' | 'watch'>,
  { isClustered, storage, acceptors, quorum }: Group,
): void {
  const onLeader = countLeaderChanges(lifetime, 'paxos');
  const isCatchingUp = catchesUp();
  handle.watch(({ indication }) => onLeader(indication.leader, indication.ballot));
  watchStoreSize(lifetime, 'paxos', storage);
  addCheck(lifetime, 'paxos', async ({ timeout }) => {
    const statuses = await handle.status({ timeout });
    const [leader] = [...statuses.values()]
      .filter((status): status is PaxosStatus => !(status instanceof Error) && status.role === 'leader')
      .sort((a, b) => b.ballot - a.ballot);
    // The first leader may have been reported before the watch began.
    if (leader !== undefined) onLeader(leader.self, leader.ballot);
    const members = membersIn(statuses, (status, id) => {
      const problem = status.diskFailure ?? undefined;
      if (leader === undefined) return { problem };
      const lag = Math.max(0, leader.chosen - status.chosen);
      return { problem, lag, isCatchingUp: isCatchingUp(id, status.leader !== null, lag) };
    }).map((member) => ({ ...member, isVoter: acceptors.includes(member.id) }));
    return groupFindings(lifetime, 'paxos', { isClustered, members, quorum, leader: leader?.self ?? null });
  });
}
