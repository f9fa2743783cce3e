/**
 * A name does not tell clusters apart. 1. Two are bootstrapped as 'Store', to try things out and in earnest; 2. the store of n1 is copied from
 * one to the other; 3. its entries have the same indices and terms as theirs, and other commands: nobody ever notices. So each beginning of
 * a cluster draws an id, its origin, which all its stores have, in a file of its own: a start reads that before any member runs.
 */
import { open, readFile, writeFile } from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { raftError } from '../errors.ts';
import { inVolume, type Place } from './places.ts';

/** By number: Node has no name for a quota that is used up. */
const FULL: ReadonlySet<unknown> = new Set([-constants.errno.ENOSPC, -constants.errno.EDQUOT, -constants.errno.EFBIG]);

const fileOf = ({ path }: Place): string => join(path, 'origin');

/** @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED */
export async function writeOrigin(place: Place, origin: string): Promise<void> {
  const path = fileOf(place);
  try {
    await writeFile(path, origin, { flush: true });
    await using directory = await open(place.path);
    await directory.sync();
  } catch (error) {
    const cause = error as NodeJS.ErrnoException;
    const code = FULL.has(cause.errno) ? 'TROUPE_STORAGE_FULL' : 'TROUPE_STORAGE_FAILED';
    throw new TroupeError(code, `Expected to write ${path}, got ${cause.message}. See to the disk, and try again.`, {
      data: { path },
      cause,
    });
  }
}

/**
 * That of all these stores. One without any is taken at its name; what is wrong with one that can't be read, its member says.
 *
 * @throws (rejects) TROUPE_RAFT_FOREIGN_STORE where they have several
 */
export async function commonOrigin(places: readonly Place[]): Promise<string | undefined> {
  const members = new Map<string, string[]>();
  for (const place of places) {
    const origin = await readFile(fileOf(place), 'utf8').catch(() => '');
    if (origin !== '') members.set(origin, [...(members.get(origin) ?? []), place.self]);
  }
  if (members.size <= 1) return [...members.keys()][0];
  // One of another name says more by its owner.
  for (const place of places)
    await inVolume(place, undefined, () => {}).catch((error: unknown) => {
      if (isTroupeError(error, 'TROUPE_RAFT_FOREIGN_STORE')) throw error;
    });
  const groups = [...members.values()];
  throw raftError(
    'TROUPE_RAFT_FOREIGN_STORE',
    `Expected the stores of one cluster, got those of ${groups.length}, each bootstrapped, restored or recovered by itself: ${groups.map((ids) => ids.join(', ')).join('; ')}. Nothing was started. Start those alone that belong together.`,
    { groups },
  );
}
