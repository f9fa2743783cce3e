/**
 * The file `STORE.creating` exists from the decision to create a store until just before its member first runs. A store
 * with this marker holds no promises, so a start that finds the marker creates the store again.
 */
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type NodeId, TroupeError } from '@troupe/protocol';
import { syncDirectory } from '@troupe/storage';
import type { StoreLocation } from '../volumes/location.ts';
import { writeFailure } from '../volumes/origin.ts';

/** The content of a marker. */
export interface Creation {
  readonly group: string;
  readonly members: readonly NodeId[];
  readonly origin: string;
}

const VERSION = 1;

const fileOf = ({ path }: StoreLocation): string => `${path}.creating`;

/** @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED */
export async function writeMarker(location: StoreLocation, creation: Creation): Promise<void> {
  const file = fileOf(location);
  try {
    const created = await mkdir(dirname(file), { recursive: true });
    await writeFile(`${file}.part`, `${JSON.stringify({ version: VERSION, ...creation })}\n`, { flush: true });
    await rename(`${file}.part`, file);
    await syncDirectory(dirname(file));
    if (created !== undefined) await syncDirectory(dirname(created));
  } catch (error) {
    throw writeFailure(file, error);
  }
}

/** Returns undefined if there is no marker. @throws (rejects) TROUPE_STORAGE_FAILED */
export async function readMarker(location: StoreLocation): Promise<Creation | undefined> {
  const path = fileOf(location);
  try {
    const { version, group, members, origin } = JSON.parse(await readFile(path, 'utf8'));
    if (version === VERSION && typeof group === 'string' && typeof origin === 'string' && Array.isArray(members))
      return { group, members, origin };
    throw new Error(`it is not a creation marker of version ${VERSION}`);
  } catch (error) {
    const cause = error as NodeJS.ErrnoException;
    if (cause.code === 'ENOENT' || cause.code === 'ENOTDIR') return undefined;
    const message = `Cannot read ${path}: ${cause.message}. If the group has never run, remove the directory and start again.`;
    throw new TroupeError('TROUPE_STORAGE_FAILED', message, { data: { path }, cause });
  }
}

/** @throws (rejects) TROUPE_STORAGE_FAILED */
export async function removeMarker(location: StoreLocation): Promise<void> {
  const file = fileOf(location);
  try {
    await rm(file);
    await syncDirectory(dirname(file));
  } catch (error) {
    throw writeFailure(file, error);
  }
}
