/** A process that `processes` does not list becomes a client. These checks report the data that it leaves unused. */
import { isTroupeError, type NodeId } from '@troupe/protocol';
import type { ClientHost } from '../client-host.ts';
import { serviceError } from '../errors.ts';
import type { GroupPlan } from './prepare-group.ts';
import { askPresences } from './presence.ts';

/** How long to look for the process that a store belongs to. @units milliseconds */
const SEARCH_MILLISECONDS = 2_000;
const POLL_MILLISECONDS = 100;

/**
 * Logs the finding of `mustLeaveNoStoreUnused` as a warning, because a client may share the directory of a member that is
 * down. A process that would join with an empty store is still rejected.
 *
 * @throws (rejects) TROUPE_GROUP_MISMATCH, TROUPE_STORAGE_FAILED
 */
export async function warnOfUnusedStores(
  host: ClientHost,
  plan: Omit<GroupPlan, 'volumes' | 'createStores'>,
): Promise<void> {
  const mayJoin = plan.storage !== 'memory' && plan.storage.join === true;
  await mustLeaveNoStoreUnused(host, plan).catch((error: unknown) => {
    if (mayJoin || !isTroupeError(error, 'TROUPE_GROUP_MISMATCH')) throw error;
    host.log.warn(error.data, error.message);
  });
}

/**
 * Rejects the start of an unlisted process whose directory holds its own store, or a single store that no process runs,
 * as after a renaming. Several stores show that processes share the directory, so unused ones are only logged.
 *
 * @throws (rejects) TROUPE_GROUP_MISMATCH, TROUPE_STORAGE_FAILED
 */
async function mustLeaveNoStoreUnused(
  host: ClientHost,
  { protocol, group, placement, storage, openVolume }: Omit<GroupPlan, 'volumes' | 'createStores'>,
): Promise<void> {
  if (!placement.isClustered || placement.local.size > 0 || storage === 'memory' || openVolume !== undefined) return;
  const path = host.disk.resolve(storage.directory);
  const stores = (await host.disk.volumesIn(path)) as NodeId[];
  if (stores.length === 0) return;
  const own = stores.length === 1 ? stores[0] : stores.find((self) => self === host.process);
  for (const deadline = host.now() + SEARCH_MILLISECONDS; ; await host.sleep(POLL_MILLISECONDS)) {
    const running = (await askPresences(host)).filter((each) => each.protocol === protocol && each.group === group);
    const unused = stores.filter((id) => !running.some(({ self }) => self === id));
    if (own === undefined && unused.length > 0)
      host.log.warn({ group, path, unused }, 'an unlisted process starts no member, and these stores are not in use');
    if (own === undefined || !unused.includes(own)) return;
    if (own !== host.process && host.now() < deadline) continue;
    const { members } = placement;
    const advice =
      own === host.process
        ? "Add this process to 'processes'."
        : `If this process was renamed, start it as '${own}' again.`;
    throw serviceError(
      'TROUPE_GROUP_MISMATCH',
      `The process '${host.process}' starts no member of '${group}': it is not among ${members.join(', ')}, so the store of ${own} in ${path} stays unused. ${advice} To be a client only, use attach.`,
      { group, members, path, found: stores },
    );
  }
}
