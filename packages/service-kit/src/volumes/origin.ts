/**
 * The origin is a random id, drawn when a cluster is created and kept in a file in each of its stores. A name cannot tell
 * clusters apart: if a store is copied between two clusters of the same name, its entries have matching indices and terms but
 * different commands, and the protocol never notices. A start compares the origins before any replica runs.
 */
import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import { TroupeError } from '@troupe/protocol';
import { syncDirectory } from '@troupe/storage';
import type { StoreLocation } from './location.ts';

/** Compared by number, because Node.js has no name for EDQUOT. */
const FULL: ReadonlySet<unknown> = new Set([-constants.errno.ENOSPC, -constants.errno.EDQUOT, -constants.errno.EFBIG]);

const fileOf = ({ path }: StoreLocation): string => join(path, 'origin');

/**
 * Durably writes a store's origin.
 *
 * @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED
 */
export async function writeOrigin(location: StoreLocation, origin: string): Promise<void> {
  const path = fileOf(location);
  try {
    await writeFile(path, origin, { flush: true });
    await syncDirectory(location.path);
  } catch (error) {
    throw writeFailure(path, error);
  }
}

/** Draws the origin of a new cluster. */
export const newOrigin = (): string => randomUUID();

/** Turns an error of the file system into TROUPE_STORAGE_FULL or TROUPE_STORAGE_FAILED. */
export function writeFailure(path: string, error: unknown): TroupeError {
  const cause = error as NodeJS.ErrnoException;
  const code = FULL.has(cause.errno) ? 'TROUPE_STORAGE_FULL' : 'TROUPE_STORAGE_FAILED';
  const message = `Cannot write ${path}: ${cause.message}. Check the disk and try again.`;
  return new TroupeError(code, message, { data: { path }, cause });
}

/** Returns a store's origin, or undefined if it has none or cannot be read. The replica reports the latter when it starts. */
export async function readOrigin(location: StoreLocation): Promise<string | undefined> {
  return (await readFile(fileOf(location), 'utf8').catch(() => '')) || undefined;
}
