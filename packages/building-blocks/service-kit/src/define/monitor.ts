/** The health of a service from `defineService` that this process has started. */
import type { NodeId } from '@troupe/protocol';
import type { RecordKeeper } from '../groups/record-keeper.ts';
import type { Lifetime } from '../lifetime.ts';
import { memberStatuses } from '../limited-call.ts';
import { type GroupView, groupFindings, membersIn } from '../monitoring/group-health.ts';
import { type Progress, trackProgress } from '../monitoring/member-progress.ts';
import { addCheck } from '../monitoring/service-monitor.ts';
import { HAS_LEFT } from './crash-stop-watch.ts';
import type { Members } from './members.ts';

export function monitorService(
  lifetime: Lifetime,
  kind: string,
  members: Members,
  record: RecordKeeper,
  isClustered: boolean,
): void {
  const { host } = lifetime;
  const ask = (id: string, timeout: number) => members.ask(id as NodeId, timeout);
  const track = trackProgress(host, async (id, timeout) => (await ask(id, timeout)).progress ?? { position: 0 });
  const view = async (timeout: number): Promise<GroupView> => {
    const deadline = host.now() + timeout;
    const statuses = await memberStatuses(host, members.listed ?? [], { timeout }, ask);
    const found = new Map<string, Progress>();
    const views = membersIn(statuses, ({ hasLeft, isOlderCopy, progress }, id) => {
      if (isOlderCopy) return { problem: 'Its store is an older copy. It is rebuilt once all members run.' };
      if (hasLeft) return { problem: `It ${HAS_LEFT}` };
      if (progress !== undefined) found.set(id, progress);
      return {};
    });
    // The core may need a majority to catch up. Readiness must not wait for processes that have not started.
    const positions = [...found.values()].map(({ position }) => position);
    const goal = 2 * found.size > statuses.size ? Math.max(...positions) : undefined;
    return { isClustered, members: await track(views, { found, goal, deadline }) };
  };
  addCheck(lifetime, kind, async ({ timeout }) =>
    groupFindings(lifetime, kind, await record.complete(view(timeout), timeout)),
  );
}
