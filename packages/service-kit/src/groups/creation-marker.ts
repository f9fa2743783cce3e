/**
 * The file `STORE.creating` exists from the decision to create a store until just before its member first runs. A store
 * with this marker holds no promises, so a start that finds the marker creates the store again.
 */
import type { Disk } from '@troupe/actors';
import { type NodeId, TroupeError } from '@troupe/protocol';
import { readText, removeDurably, writeDurably } from '../volumes/durable-file.ts';
import type { StoreLocation } from '../volumes/location.ts';

/** The content of a marker. */
export interface Creation {
  readonly group: string;
  readonly members: readonly NodeId[];
  readonly origin: string;
}

const VERSION = 1;

const fileOf = ({ path }: StoreLocation): string => `${path}.creating`;

/** @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED */
export function writeMarker(disk: Disk, location: StoreLocation, creation: Creation): Promise<void> {
  return writeDurably(disk, fileOf(location), `${JSON.stringify({ version: VERSION, ...creation })}\n`);
}

/** Returns undefined if there is no marker. @throws (rejects) TROUPE_STORAGE_FAILED */
export async function readMarker(disk: Disk, location: StoreLocation): Promise<Creation | undefined> {
  const path = fileOf(location);
  const text = await readText(disk, path);
  if (text === undefined) return undefined;
  try {
    const { version, group, members, origin } = JSON.parse(text);
    if (version === VERSION && typeof group === 'string' && typeof origin === 'string' && Array.isArray(members))
      return { group, members, origin };
    throw new Error(`it is not a creation marker of version ${VERSION}`);
  } catch (cause) {
    const message = `Cannot read ${path}: ${(cause as Error).message}. If the group has never run, remove the directory and start again.`;
    throw new TroupeError('TROUPE_STORAGE_FAILED', message, { data: { path }, cause });
  }
}

/** @throws (rejects) TROUPE_STORAGE_FAILED */
export function removeMarker(disk: Disk, location: StoreLocation): Promise<void> {
  return removeDurably(disk, fileOf(location));
}
