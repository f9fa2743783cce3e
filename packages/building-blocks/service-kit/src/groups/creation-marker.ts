/**
 * The file `STORE.creating` exists from the decision to create a store until just before its member first runs. A store
 * with this marker holds no promises, so a start that finds the marker creates the store again.
 *
 * On threads, the marker of the first member stands for all stores. A start with another list of members does not find it.
 */
import { dirname, join } from 'node:path';
import type { Disk } from '@troupe/actors';
import { isTroupeError, type NodeId, TroupeError } from '@troupe/protocol';
import type { Volume } from '@troupe/storage';
import { readText, removeDurably, writeDurably } from '../volumes/durable-file.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { readOrigin, restoreOf } from '../volumes/origin.ts';
import type { Volumes } from '../volumes/volumes.ts';
import { RECORD_FILE } from './record-file.ts';

/** The content of a marker. */
export interface Creation {
  readonly group: string;
  readonly members: readonly NodeId[];
  readonly origin: string;
}

const VERSION = 1;
const SUFFIX = '.creating';
/** The errors that reveal nothing about a store. Any other shows that it is missing or incomplete. */
const TRANSIENT = ['TROUPE_STORAGE_LOCKED', 'TROUPE_STORAGE_FAILED', 'TROUPE_STORAGE_FULL'] as const;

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

/**
 * Whether a member has run on one of these stores, which must then never be created again. Before release 0.3, a member
 * left no record of the group, so only its data shows that it has run. For a restore, see `keepUsedStores`.
 *
 * @param locations The first one has the marker.
 * @param beginEmpty Whether a new store is known to have no log entries or blobs.
 * @throws (rejects) TROUPE_STORAGE_…
 */
export async function haveRun(
  volumes: Volumes,
  locations: readonly StoreLocation[],
  { origin }: Creation,
  beginEmpty: boolean,
): Promise<boolean> {
  if (await haveRecord(volumes.disk, locations)) return true;
  if (restoreOf(origin) !== undefined) return await haveOtherData(volumes, locations, origin);
  const filled: (boolean | undefined)[] = [];
  for (const location of locations) filled.push(await hasData(volumes, location));
  // A creation that writes data begins with the first store.
  return filled.includes(true) && (beginEmpty || filled[0] === false);
}

/** A start with another list of members may have created stores beside the marker of a restore. */
async function haveOtherData(volumes: Volumes, locations: readonly StoreLocation[], origin: string): Promise<boolean> {
  for (const location of locations) {
    if (!(await hasData(volumes, location))) continue;
    if (restoreOf((await readOrigin(location, volumes.disk)) ?? origin) !== restoreOf(origin)) return true;
  }
  return false;
}

/** Returns undefined for a store that is missing or incomplete, and true for that of another group, which it cannot open. */
export function hasData(volumes: Volumes, location: StoreLocation): Promise<boolean | undefined> {
  const inspect = (volume: Volume): boolean =>
    volume.stores().some((name) => {
      const store = volume.open(name);
      return store.lastIndex > 0 || store.blobs().length > 0;
    });
  const read = volumes.use(location, undefined, inspect);
  return unlessIncomplete(
    read.catch((error: unknown) => isTroupeError(error, volumes.errors.foreign) || Promise.reject(error)),
  );
}

/** Resolves with undefined if the read fails because a store is missing or incomplete. */
export function unlessIncomplete<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error: unknown) => {
    if (TRANSIENT.some((code) => isTroupeError(error, code))) throw error;
    return undefined;
  });
}

async function haveRecord(disk: Disk, locations: readonly StoreLocation[]): Promise<boolean> {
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
      if (((await readOrigin(location, disk)) ?? origin) === origin) return !(await haveRecord(disk, locations));
  }
  return false;
}
