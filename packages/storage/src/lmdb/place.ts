import { randomUUID } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { mkdir, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { storageError } from '../errors.ts';
import { syncPath } from '../sync-path.ts';
import { volumeExists } from '../volume-errors.ts';
import { diskError } from './disk-errors.ts';
import { dataFile } from './read-volume.ts';

/** Ends the name of a directory that is being filled, or that a crash has left so. */
const PART = '.part';

/** Names of the volumes in a directory, whoever has them open; none where there is no such directory. */
export function volumesIn(directory: string): readonly string[] {
  if (!existsSync(directory) || !statSync(directory).isDirectory()) return [];
  return readdirSync(directory).filter((name) => !name.endsWith(PART) && existsSync(dataFile(join(directory, name))));
}

/**
 * Fills a directory beside the path, makes it durable, and renames it: so what is at the path is whole.
 *
 * @param source of what is a copy: what is wrong with the copy, but for its disk, is said of that, since the copy is removed
 * @throws TROUPE_STORAGE_EXISTS, TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED, and what `fill` throws
 */
export async function place(
  path: string,
  fill: (directory: string) => Promise<void>,
  source: string = path,
): Promise<void> {
  if (isOccupied(path)) throw volumeExists(path);
  const directory = partOf(path);
  try {
    const first = (await mkdir(directory, { recursive: true })) ?? directory;
    await removeLeft(path, directory);
    await fill(directory);
    await syncPath(dataFile(directory));
    await syncPath(directory);
    await rename(directory, path);
    // With the name of each directory above it that was not there.
    let named = path;
    do await syncPath((named = dirname(named)));
    while (named !== dirname(first));
  } catch (error) {
    const { code } = error as { code?: unknown };
    const isTaken = code === 'ENOTEMPTY' || code === 'EEXIST';
    const refusal = isTaken
      ? volumeExists(path)
      : code === 'EBUSY'
        ? mountPoint(path, error)
        : saidOf(path, source, directory, await diskError(error, path, directory));
    // What has kept it from being made may keep it from being looked for.
    await rm(directory, { recursive: true, force: true }).catch(() => {});
    throw refusal;
  }
}

/** Where it is made: a name that fits wherever the path's own does, and says which path it is. */
function partOf(path: string): string {
  return join(dirname(path), `${markOf(path)}${randomUUID()}${PART}`);
}

function markOf(path: string): string {
  return `.${crc32(basename(path)).toString(16)}.`;
}

/**
 * What a killed process had begun to make at that path. Threads of this one may be at it, too: what is theirs is younger than the
 * process. Of another process that lives after all it loses its name first: so that one fails, and never says that half of a copy is made.
 *
 * @param own that of this call. It tells the time by the clock of that disk, which may be another machine's: by a clock that is ahead of
 * it, all that is being made would be old, this one too
 */
async function removeLeft(path: string, own: string): Promise<void> {
  const began = (await stat(own)).mtimeMs - process.uptime() * 1_000;
  const parent = dirname(path);
  for (const name of await readdir(parent)) {
    if (!name.startsWith(markOf(path)) || !name.endsWith(PART)) continue;
    const left = join(parent, name);
    const removed = partOf(path);
    try {
      if ((await stat(left)).mtimeMs >= began) continue;
      await rename(left, removed);
      await rm(removed, { recursive: true });
    } catch {
      // It is in nobody's way.
    }
  }
}

/** The disk is that on which it is made; all else was copied. */
function saidOf(path: string, source: string, copy: string, error: unknown): unknown {
  if (!isTroupeError(error) || error.data['path'] !== copy) return error;
  const isOfDisk = error.code === 'TROUPE_STORAGE_FULL' || error.code === 'TROUPE_STORAGE_FAILED';
  const said = isOfDisk ? path : source;
  const data = { ...error.data, path: said };
  return new TroupeError(error.code, error.message.replaceAll(copy, said), { data, cause: error });
}

function mountPoint(path: string, cause: unknown): Error {
  const message = `Expected a place for a new directory at ${path}, got a mount point. Nothing was made: take a path below it.`;
  return storageError('TROUPE_STORAGE_FAILED', message, { path }, cause);
}

function isOccupied(path: string): boolean {
  return existsSync(path) && (!statSync(path).isDirectory() || readdirSync(path).length > 0);
}
