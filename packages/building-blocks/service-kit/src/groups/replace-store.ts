/** Gives a member of a fixed group a new store. A kill leaves the old store, no store, or the complete new one. */
import { dirname, join } from 'node:path';
import type { Volume } from '@troupe/storage';
import type { ClientHost } from '../client-host.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { writeOrigin } from '../volumes/origin.ts';
import { mustHaveOwnDirectory } from '../volumes/own-directory.ts';
import type { Volumes } from '../volumes/volumes.ts';
import type { PreparedGroup } from './prepare-group.ts';

/**
 * The old store is moved to `.replaced`, and never deleted.
 *
 * @throws (rejects) TROUPE_STORAGE_…, the error for another machine, and the errors of `fill`
 */
export async function replaceStore(
  host: ClientHost,
  prepared: PreparedGroup,
  volumes: Volumes,
  location: StoreLocation,
  fill: (volume: Volume) => Promise<void>,
): Promise<void> {
  const { disk } = host;
  const { self, path, cluster: name } = location;
  const directory = join(dirname(path), '.replaced');
  const next = { ...location, path: join(directory, `${self}.new`) };
  await mustHaveOwnDirectory(disk, path);
  await disk.makeDirectory(directory);
  await disk.remove(next.path);
  await volumes.on(disk).createAll([next], undefined, undefined, fill);
  // The other processes may have started only while `fill` waited for them.
  await prepared.record.mustAdmit();
  const origin = await prepared.originForJoin();
  if (origin !== undefined) await writeOrigin(next, origin, disk);
  if (await disk.exists(path)) await disk.rename(path, join(directory, `${self}-${Math.floor(host.wall())}`));
  await disk.rename(next.path, path);
  for (const parent of [dirname(path), directory]) await disk.syncDirectory(parent);
  await prepared.record.created(self);
  await prepared.joined(self);
  host.log.warn({ name, member: self, path }, 'rebuilt the store of a member from the other members');
}
