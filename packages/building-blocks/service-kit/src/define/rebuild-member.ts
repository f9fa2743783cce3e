/**
 * Fills the new store of a member from the stores of all other members, with the core's `rebuild`. All are needed,
 * because any one of them may be the only other member of a quorum that the lost store was part of.
 */
import type { AnyShape, Core, NodeId } from '@troupe/protocol';
import type { Volume } from '@troupe/storage';
import { BackupRun } from '../backup/backup-run.ts';
import { serviceError } from '../errors.ts';
import type { Lifetime } from '../lifetime.ts';
import { membersBehind } from '../monitoring/group-health.ts';
import { rebuildLog, type StoreChecks } from './member-storage.ts';
import type { Members } from './members.ts';
import { pagesOf } from './service-backup.ts';

/** How long a join waits for the other members. @units milliseconds */
const JOIN_TIMEOUT = 30_000;

/** @throws (rejects) TROUPE_SERVICE_UNAVAILABLE, TROUPE_STORAGE_…, and the errors of the core's `rebuild` and `init` */
export async function rebuildMember(
  lifetime: Lifetime,
  members: Members,
  core: Core<AnyShape>,
  options: { readonly self: NodeId; readonly nodes: readonly NodeId[] },
  volume: Volume,
  includesOwnLog = false,
  checks?: StoreChecks,
): Promise<void> {
  const { self, nodes } = options;
  const others = nodes.filter((id) => includesOwnLog || id !== self);
  // A member may have counted an acknowledgement from the lost store for a record that is not on its own disk yet.
  // That record is in the write in flight, or in the next one.
  for (let round = 0; round < 2; round++) await finishWrites(lifetime, members, self, others);
  const pages = pagesOf(new BackupRun(lifetime, {}), members, others);
  const rebuilt = await rebuildLog(volume, core as never, pages, (states) => core.rebuild?.(options, states), checks);
  core.init(options, rebuilt);
}

async function finishWrites(
  { host, name }: Lifetime,
  members: Members,
  self: NodeId,
  others: readonly NodeId[],
): Promise<void> {
  const goals = new Map<NodeId, number>();
  const behind = await membersBehind(host, others, JOIN_TIMEOUT, async (id, timeout) => {
    const status = await members.ask(id, timeout).catch(() => undefined);
    if (status === undefined) return false;
    const { begun = 0, finished = 0 } = status.progress?.writes ?? {};
    // The counts start again when the member restarts.
    const goal = Math.min(begun, goals.get(id) ?? begun);
    goals.set(id, goal);
    return finished >= goal;
  });
  if (behind.size === 0) return;
  const missing = [...behind];
  const message = `Cannot rebuild the store of ${self} in '${name}': these members are down or cannot write to their disks: ${missing.join(', ')}. Retry when all other members run. If their stores are lost too, restore a backup.`;
  throw serviceError('TROUPE_SERVICE_UNAVAILABLE', message, { name, member: self, missing });
}
