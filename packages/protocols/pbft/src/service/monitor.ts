/** The health and metrics of a PBFT group that this process has started. They rest on the replicas' unverified reports. */

import type { NodeId } from '@troupe/protocol';
import { countLeaderChanges, type GroupView, type Lifetime, membersIn, type StorageOption } from '@troupe/service-kit';
import { type Progress, recordOf, trackProgress } from '@troupe/service-kit/internal';
import type { PbftStatus } from '../index.ts';
import type { PbftHandle } from './handle.ts';

/** How long one check waits for a replica on an older copy of its store. @units milliseconds */
const CATCH_UP_TIMEOUT = 1_000;
/** A sealed group stays ready, because the parties need each other for their backups. */
const SEALED = 'The group is sealed, and rejects all commands. Restore its backup with the next roster.';

interface Group {
  readonly isClustered: boolean;
  /** This process's replica, if it is not named after the process. */
  readonly self?: string | undefined;
  readonly storage: StorageOption;
  readonly quorum: number;
  readonly faults: number;
}

export function monitorGroup(
  lifetime: Lifetime,
  handle: Pick<PbftHandle<never, never, unknown, unknown>, 'status' | 'statusOf' | 'watch' | 'checks'>,
  { isClustered, storage, quorum, faults, self: ownReplica }: Group,
): void {
  const onLeader = countLeaderChanges(lifetime, 'pbft');
  // Every later view is a change.
  onLeader('', 0);
  handle.watch(({ indication }) => indication.kind === 'view-changed' && onLeader(indication.primary, indication.view));
  const track = trackProgress(lifetime.host, async (id, timeout) =>
    progressOf(await handle.statusOf(id as NodeId, timeout)),
  );
  const view = async (timeout: number): Promise<GroupView> => {
    const deadline = lifetime.host.now() + timeout;
    const statuses = await handle.status({ timeout });
    const answers = [...statuses.values()].filter((status): status is PbftStatus => !(status instanceof Error));
    // At least one correct replica has come this far.
    const executed = answers.map(({ lastExecuted }) => lastExecuted).sort((a, b) => b - a)[faults];
    const serving = answers.filter(({ mode }) => mode !== 'view-change');
    const primary = serving.find(
      ({ self, primary, view }) => self === primary && serving.filter((other) => other.view === view).length >= quorum,
    );
    const found = new Map(answers.map((status) => [status.self, progressOf(status)]));
    const members = (await track(membersIn(statuses), { found, goal: executed, deadline })).map((member) =>
      answers.some(({ self, mode }) => self === member.id && mode === 'state-transfer')
        ? { ...member, isCatchingUp: true }
        : member,
    );
    const problem =
      answers.filter(({ missingSealVotes }) => missingSealVotes === 0).length > faults ? SEALED : undefined;
    return { isClustered, members, quorum, leader: primary?.self ?? null, problem };
  };
  handle.checks.monitorGroup(storage, (timeout) => recordOf(lifetime).complete(view(timeout), timeout), ownReplica);
  recordOf(lifetime).watchCatchUp(async () => {
    const { members, leader } = await view(CATCH_UP_TIMEOUT);
    if (leader === null) return [];
    return members.flatMap(({ id, lag, isBehind, isCatchingUp }) =>
      !isCatchingUp && (lag === 0 || isBehind === false) ? [id] : [],
    );
  });
}

const progressOf = ({ lastExecuted, writes, mode }: PbftStatus): Progress => ({
  position: lastExecuted,
  writes,
  isDetached: mode === 'view-change',
});
