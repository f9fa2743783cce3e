/**
 * The stores of replaced members. A member has no store between the move of its old one and the creation of its new one.
 * A marker lets the next start tell that from a lost disk, and finish the replacement.
 */
import { dirname, join } from 'node:path';
import type { Disk } from '@troupe/actors';
import { type ClientHost, removeDurably, type StoreLocation, writeDurably } from '@troupe/service-kit';
import { mustHaveOwnDirectory } from '@troupe/service-kit/internal';

const directoryOf = ({ path }: StoreLocation): string => join(dirname(path), '.replaced');
const markerOf = ({ path }: StoreLocation): string => `${path}.replacing`;

/** Moves the store of a former member out of the way. It is never deleted. */
export async function beginReplacement(host: ClientHost, location: StoreLocation): Promise<void> {
  const { disk, log } = host;
  await mustHaveOwnDirectory(disk, location.path);
  const directory = directoryOf(location);
  const to = join(directory, `${location.self}-${Math.floor(host.wall())}`);
  await markReplacement(disk, location);
  await disk.makeDirectory(directory);
  await disk.rename(location.path, to);
  for (const path of [directory, dirname(directory)]) await disk.syncDirectory(path);
  log.warn({ name: location.cluster, member: location.self, path: to }, 'moved the store of a former member away');
}

export function markReplacement(disk: Disk, location: StoreLocation): Promise<void> {
  return writeDurably(disk, markerOf(location), '{"version":1}\n');
}

export function isBeingReplaced(disk: Disk, location: StoreLocation): Promise<boolean> {
  return disk.exists(markerOf(location));
}

export async function finishReplacement(disk: Disk, location: StoreLocation): Promise<void> {
  if (await isBeingReplaced(disk, location)) await removeDurably(disk, markerOf(location));
}
