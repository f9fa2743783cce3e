/**
 * The files that let a join continue after a kill. `MEMBER.joining`, beside the store, exists while the store is
 * being created. `joining`, in the store, exists from then until the member has its role.
 */
import { join } from 'node:path';
import type { Disk } from '@troupe/actors';
import { type MemberRole, readText, removeDurably, type StoreLocation, writeDurably } from '@troupe/service-kit';

const outerMarkerOf = ({ path }: StoreLocation): string => `${path}.joining`;
const innerMarkerOf = ({ path }: StoreLocation): string => join(path, 'joining');

/** Creates the store of a joining member with `create`. An incomplete store of an earlier join is deleted first. */
export async function beginJoin(
  disk: Disk,
  location: StoreLocation,
  role: MemberRole,
  create: () => Promise<void>,
): Promise<void> {
  // The store of a concurrent join is incomplete too.
  const unlock = await disk.lock(outerMarkerOf(location));
  try {
    if (await isHalfCreated(disk, location)) await removeDurably(disk, location.path);
    // A store that exists may have run, and must never be taken for an incomplete one.
    else if (!(await disk.exists(location.path))) await writeDurably(disk, outerMarkerOf(location), '{"version":1}\n');
    await create();
    await writeDurably(disk, innerMarkerOf(location), `${JSON.stringify({ version: 1, role })}\n`);
    await removeDurably(disk, outerMarkerOf(location));
  } finally {
    unlock();
  }
}

/** Whether a join stopped before it had completed the store. No member has run on such a store. */
export async function isHalfCreated(disk: Disk, location: StoreLocation): Promise<boolean> {
  return (await disk.exists(outerMarkerOf(location))) && !(await disk.exists(innerMarkerOf(location)));
}

/** Returns the role of an unfinished join whose store is complete. The marker of release 0.8 has none. */
export async function joiningRole(disk: Disk, location: StoreLocation): Promise<MemberRole | undefined> {
  const text = await readText(disk, innerMarkerOf(location));
  if (text === undefined) return undefined;
  return (/"role":"(learner|witness)"/.exec(text)?.[1] as MemberRole | undefined) ?? 'voter';
}

export async function finishJoin(disk: Disk, location: StoreLocation): Promise<void> {
  // The outer marker goes first, because it would otherwise declare the store incomplete.
  await removeDurably(disk, outerMarkerOf(location));
  await removeDurably(disk, innerMarkerOf(location));
}
