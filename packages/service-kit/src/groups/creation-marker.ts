/**
 * The file `STORE.creating` exists from the decision to create a store until just before its member first runs. A store
 * with this marker holds no promises, so a start that finds the marker creates the store again.
 *
 * On threads, the marker of the first member stands for all stores. A start with another list of members does not find it.
 */
import { dirname, join } from 'node:path';
import type { Disk } from '@troupe/actors';
import { type NodeId, TroupeError } from '@troupe/protocol';
import { readText, removeDurably, writeDurably } from '../volumes/durable-file.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { readOrigin, restoreOf } from '../volumes/origin.ts';
import { RECORD_FILE } from './record-file.ts';

/** The content of a marker. */
export interface Creation {
  readonly group: string;
  readonly members: readonly NodeId[];
  readonly origin: string;
}

const VERSION = 1;
const SUFFIX = '.creating';

const fileOf = ({ path }: Pick<StoreLocation, 'path'>): string => path + SUFFIX;

/** @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED */
export function writeMarker(disk: Disk, location: StoreLocation, creation: Creation): Promise<void> {
  return writeDurably(disk, fileOf(location), `${JSON.stringify({ version: VERSION, ...creation })}\n`);
}

/** Returns undefined if there is no marker. @throws (rejects) TROUPE_STORAGE_FAILED */
export async function readMarker(disk: Disk, location: Pick<StoreLocation, 'path'>): Promise<Creation | undefined> {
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

/** Whether a member has run on one of these stores, which must then never be created again. */
export async function haveRun(disk: Disk, locations: readonly StoreLocation[]): Promise<boolean> {
  return (await Promise.all(locations.map(({ path }) => disk.exists(join(path, RECORD_FILE))))).includes(true);
}

/** Whether one of these stores is part of an unfinished restore, whichever member holds its marker. */
export async function areBeingRestored(disk: Disk, locations: readonly StoreLocation[]): Promise<boolean> {
  const directory = dirname((locations[0] as StoreLocation).path);
  const names = await disk.list(directory);
  for (const name of names.filter((each) => each.endsWith(SUFFIX))) {
    const path = join(directory, name.slice(0, -SUFFIX.length));
    const { origin, members = [] } = (await readMarker(disk, { path }).catch(() => undefined)) ?? {};
    if (restoreOf(origin) === undefined) continue;
    for (const location of locations.filter(({ self }) => members.includes(self) && names.includes(self)))
      if (((await readOrigin(location, disk)) ?? origin) === origin) return !(await haveRun(disk, locations));
  }
  return false;
}
