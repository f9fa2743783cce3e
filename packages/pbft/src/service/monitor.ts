/** The health and metrics of a PBFT group that this process has started. They rest on the replicas' unverified reports. */
import {
  addCheck,
  countLeaderChanges,
  groupFindings,
  type Lifetime,
  membersIn,
  type StorageOption,
  watchStoreSize,
} from '@troupe/service-kit';
import type { PbftStatus } from '../index.ts';
import type { PbftHandle } from './handle.ts';

interface Group {
  readonly isClustered: boolean;
  readonly storage: StorageOption;
  readonly quorum: number;
  readonly faults: number;
}

export function monitorGroup(
  lifetime: Lifetime,
  handle: Pick<PbftHandle<never, never, unknown, unknown>, 'status' | 'watch'>,
  { isClustered, storage, quorum, faults }: Group,
): void {
  const onLeader = countLeaderChanges(lifetime, 'pbft');
  // Every later view is a change.
  onLeader('', 0);
  handle.watch(({ indication }) => indication.kind === 'view-changed' && onLeader(indication.primary, indication.view));
  watchStoreSize(lifetime, 'pbft', storage);
  addCheck(lifetime, 'pbft', async ({ timeout }) => {
    const statuses = await handle.status({ timeout });
    const answers = [...statuses.values()].filter((status): status is PbftStatus => !(status instanceof Error));
    // At least one correct replica has come this far.
    const executed = answers.map(({ lastExecuted }) => lastExecuted).sort((a, b) => b - a)[faults];
    const serving = answers.filter(({ mode }) => mode !== 'view-change');
    const primary = serving.find(
      ({ self, primary, view }) => self === primary && serving.filter((other) => other.view === view).length >= quorum,
    );
    const members = membersIn(statuses, ({ lastExecuted, mode }) => ({
      lag: executed === undefined ? undefined : Math.max(0, executed - lastExecuted),
      isCatchingUp: mode === 'state-transfer',
    }));
    return groupFindings(lifetime, 'pbft', { isClustered, members, quorum, leader: primary?.self ?? null });
  });
}
