/**
 * Makes a bootstrap repeatable after a kill. The file `STORE.bootstrapping` lies beside the first store while the stores
 * are being created. A bootstrap that finds its own marker deletes what is there, but only if no member has used it: a
 * start does not look at the marker, and the kill may have come after the last store was complete.
 */
import type { Volume } from '@troupe/storage';
import { readText, removeDurably, writeDurably } from '../volumes/durable-file.ts';
import type { StoreLocation } from '../volumes/location.ts';
import type { Volumes } from '../volumes/volumes.ts';

const VERSION = 1;

/**
 * @internal Runs `create`, after it has removed the remains of an interrupted call for the same stores.
 *
 * @param isUnused whether no member has promised anything from this volume
 * @param create creates all stores or none, and rejects if one exists
 * @throws (rejects) TROUPE_STORAGE_…, and the errors of `create`
 */
export async function repeatableBootstrap(
  volumes: Volumes,
  locations: readonly StoreLocation[],
  isUnused: (volume: Volume) => boolean,
  create: () => Promise<void>,
): Promise<void> {
  const { disk } = volumes;
  const sorted = locations.toSorted((a, b) => (a.self < b.self ? -1 : 1));
  const { path, cluster: group } = sorted[0] as StoreLocation;
  const marker = `${path}.bootstrapping`;
  const text = `${JSON.stringify({ version: VERSION, group, members: sorted.map(({ self }) => self) })}\n`;
  const unlock = await disk.lock(marker);
  try {
    const found: StoreLocation[] = [];
    for (const location of sorted) if (await disk.exists(location.path)) found.push(location);
    if (found.length === 0) await writeDurably(disk, marker, text);
    else if (await areRemains(found)) for (const location of found) await removeDurably(disk, location.path);
    else return await create();
    await create().finally(() => removeDurably(disk, marker));
  } finally {
    unlock();
  }

  async function areRemains(found: readonly StoreLocation[]): Promise<boolean> {
    if ((await readText(disk, marker)) !== text) return false;
    // A store that is unreadable or open in another process counts as used.
    for (const location of found)
      if (!(await volumes.use(location, undefined, isUnused).catch(() => false))) return false;
    // A bootstrap in another process may have finished in the meantime.
    return await disk.exists(marker);
  }
}
