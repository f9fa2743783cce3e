/**
 * The stores of replaced members. A member has no store between the move of its old one and the creation of its new one.
 * A marker lets the next start tell that from a lost disk, and finish the replacement.
 */
import type { Disk } from '@troupe/actors';
import { type ClientHost, removeDurably, type StoreLocation, writeDurably } from '@troupe/service-kit';
import { moveStoreAside, mustHaveOwnDirectory } from '@troupe/service-kit/internal';

const markerOf = ({ path }: StoreLocation): string => `${path}.replacing`;

/** Moves the store of a former member out of the way. It is never deleted. */
export async function beginReplacement(host: ClientHost, location: StoreLocation): Promise<void> {
  await mustHaveOwnDirectory(host.disk, location.path);
  await markReplacement(host.disk, location);
  await moveStoreAside(host, location, 'moving the store of a former member away');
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
