/**
 * Release 0.2 runs the stores of an unfinished restore if its list of members lacks the first one, and leaves no record of
 * that. The first store then has only restored data, so repeating the restore may delete it and any partial copy of it.
 */
import type { LogStore, Volume } from '@troupe/storage';
import type { ClientHost } from '../client-host.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { readOrigin, restoreTimeOf } from '../volumes/origin.ts';
import type { Volumes } from '../volumes/volumes.ts';
import { hasData, unlessIncomplete } from './creation-marker.ts';
import { moveStoreAside } from './replace-store.ts';

/**
 * Moves the stores whose data the first store lacks to `.replaced`. That is no error, because a backup may have different
 * data for each member. If release 0.2 began the restore, its origin has no time, and every store with data is moved.
 *
 * @throws (rejects) TROUPE_STORAGE_…
 */
export async function keepUsedStores(
  host: ClientHost,
  volumes: Volumes,
  locations: readonly StoreLocation[],
  origin: string | undefined,
): Promise<void> {
  const { disk } = host;
  const first = restoreTimeOf(origin) === undefined ? undefined : locations[0];
  for (const location of locations.filter((each) => each !== first)) {
    if (!(await disk.exists(location.path)) || (await isRedundant(volumes, location, first))) continue;
    await moveStoreAside(
      host,
      location,
      'moving a store of an interrupted restore aside. If Troupe 0.2 has run on it, it has changes that the backup lacks. Otherwise delete it.',
    );
  }
}

async function isRedundant(volumes: Volumes, location: StoreLocation, first?: StoreLocation): Promise<boolean> {
  // A store gets its origin before its data, so an unreadable one with an origin may have data.
  const mayHaveData = (await hasData(volumes, location)) ?? (await readOrigin(location, volumes.disk)) !== undefined;
  if (!mayHaveData || first === undefined) return !mayHaveData;
  const compare = (part: Volume): Promise<boolean> =>
    volumes.use(first, undefined, (whole) =>
      part.stores().every((name) => whole.stores().includes(name) && isPrefix(part.open(name), whole.open(name))),
    );
  return (await unlessIncomplete(volumes.use(location, undefined, compare))) === true;
}

/** Named values are ignored, because they identify the member. */
function isPrefix(part: LogStore, whole: LogStore): boolean {
  if (part.lastIndex > whole.lastIndex || (part.lastIndex > 0 && part.firstIndex !== whole.firstIndex)) return false;
  for (let index = part.firstIndex; index <= part.lastIndex; index++)
    if (!areEqual(part.entries(index, index + 1)[0], whole.entries(index, index + 1)[0])) return false;
  for (const { name, chunks } of part.blobs())
    for (let index = 0; index < chunks; index++)
      if (!areEqual(part.chunk(name, index), whole.chunk(name, index))) return false;
  return true;
}

const areEqual = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a !== undefined && b !== undefined && Buffer.compare(a, b) === 0;
