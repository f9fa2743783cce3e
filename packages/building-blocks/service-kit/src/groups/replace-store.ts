/** Gives a member a new store. A kill leaves the old store, or the complete new one in its place or in `.replaced`. */
import { dirname, join } from 'node:path';
import { type Disk, optionInvalid } from '@troupe/actors';
import type { Volume } from '@troupe/storage';
import type { ClientHost } from '../client-host.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { writeOrigin } from '../volumes/origin.ts';
import { mustHaveOwnDirectory } from '../volumes/own-directory.ts';
import type { Volumes } from '../volumes/volumes.ts';
import type { PreparedGroup } from './prepare-group.ts';
import { RECORD_FILE } from './record-file.ts';

const REPLACED = '.replaced';

/** The directory beside a store that holds its member's former stores, named `MEMBER-TIME`. */
export const replacedDirectoryOf = ({ path }: StoreLocation): string => join(dirname(path), REPLACED);

/** Checks the name of a member that gets a new store. Some file systems ignore case. @throws TROUPE_OPTION_INVALID */
export function mustNotBeReserved(member: string): void {
  if (member.toLowerCase() === REPLACED)
    throw optionInvalid('member', `a name other than '${REPLACED}', which is the directory of former stores`, member);
}

const formerPathOf = (host: ClientHost, location: StoreLocation): string =>
  join(replacedDirectoryOf(location), `${location.self}-${Math.floor(host.wall())}`);

/** @internal Moves a store to `.replaced`, and logs its new path first. @throws (rejects) TROUPE_STORAGE_… */
export async function moveStoreAside(host: ClientHost, location: StoreLocation, message: string): Promise<void> {
  const { disk } = host;
  const path = formerPathOf(host, location);
  host.log.warn({ name: location.cluster, member: location.self, path }, message);
  await disk.makeDirectory(dirname(path));
  await disk.rename(location.path, path);
  for (const parent of [dirname(path), dirname(location.path)]) await disk.syncDirectory(parent);
}

const nextPathOf = (location: StoreLocation): string => join(replacedDirectoryOf(location), `${location.self}.new`);

/**
 * The old store is moved to `.replaced`, and never deleted.
 *
 * @param complete writes the record of the new store, which lets `finishReplacement` use that store
 * @throws (rejects) TROUPE_STORAGE_…, the error for another machine, and the errors of `fill`
 */
export async function replaceStore(
  host: ClientHost,
  prepared: PreparedGroup,
  volumes: Volumes,
  location: StoreLocation,
  fill: (volume: Volume) => Promise<void>,
  complete?: (next: StoreLocation) => Promise<void>,
): Promise<void> {
  const { disk } = host;
  const { self, path, cluster: name } = location;
  const directory = replacedDirectoryOf(location);
  const next = { ...location, path: nextPathOf(location) };
  mustNotBeReserved(self);
  await mustHaveOwnDirectory(disk, path);
  await disk.makeDirectory(directory);
  await disk.remove(next.path);
  await volumes.on(disk).createAll([next], undefined, undefined, fill);
  // The other processes may have started only while `fill` waited for them.
  await prepared.record.mustAdmit();
  const origin = await prepared.originForJoin();
  if (origin !== undefined) await writeOrigin(next, origin, disk);
  await complete?.(next);
  if (await disk.exists(path)) await disk.rename(path, formerPathOf(host, location));
  await disk.rename(next.path, path);
  for (const parent of [dirname(path), directory]) await disk.syncDirectory(parent);
  await prepared.record.created(self);
  await prepared.joined(self);
  host.log.warn(
    { name, member: self, path },
    complete ? 'a member has a new store, and joins its group' : 'rebuilt the store of a member from the other members',
  );
}

/** Moves a complete new store into place, if a kill has left its member without a store. */
export async function finishReplacement(disk: Disk, location: StoreLocation): Promise<void> {
  const next = nextPathOf(location);
  if (!(await disk.exists(join(next, RECORD_FILE)))) return;
  // Once the old store has voted again, the new one no longer knows which votes to stay out of.
  if (await disk.exists(location.path)) await disk.remove(next);
  else await disk.rename(next, location.path);
  for (const parent of [dirname(location.path), dirname(next)]) await disk.syncDirectory(parent);
}
