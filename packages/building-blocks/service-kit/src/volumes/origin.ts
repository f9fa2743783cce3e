/**
 * The origin is a random id, drawn when a cluster is created and kept in a file in each of its stores. A name cannot tell
 * clusters apart: if a store is copied between two clusters of the same name, its entries have matching indices and terms but
 * different commands, and the protocol never notices. A start compares the origins before any replica runs.
 */
import { join } from 'node:path';
import type { Disk } from '@troupe/actors';
import { currentDisk } from '../current-host.ts';
import { readText, writeDurably } from './durable-file.ts';
import type { StoreLocation } from './location.ts';

/** Returns a new origin. That of a restored cluster ends with the id and the time of its restore. */
export const newOrigin = (random: string, restore: string | undefined, time?: number): string =>
  [random, restore, time].filter((part) => part !== undefined).join('@');

/** Returns the id of the restore that has created a cluster, if one has. */
export const restoreOf = (origin: string | undefined): string | undefined => origin?.split('@')[1];

/** Returns the time of that restore. Release 0.2 recorded none. */
export const restoreTimeOf = (origin: string | undefined): number | undefined =>
  Number(origin?.split('@')[2]) || undefined;

const fileOf = ({ path }: StoreLocation): string => join(path, 'origin');

/**
 * Durably writes a store's origin.
 *
 * @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED
 */
export async function writeOrigin(location: StoreLocation, origin: string, disk: Disk = currentDisk()): Promise<void> {
  await disk.writeFile(fileOf(location), origin);
  await disk.syncDirectory(location.path);
}

/** Like `writeOrigin`, for a store that is in use. A crash cannot leave a part of the origin. */
export function replaceOrigin(location: StoreLocation, origin: string, disk: Disk): Promise<void> {
  return writeDurably(disk, fileOf(location), origin);
}

/** Returns a store's origin, or undefined if it has none or cannot be read. The replica reports the latter when it starts. */
export async function readOrigin(location: StoreLocation, disk: Disk): Promise<string | undefined> {
  const text = await readText(disk, fileOf(location)).catch(() => '');
  // An origin is printable ASCII. Other bytes are damage, and do not identify another cluster.
  return /^[ -~]+\n?$/.test(text ?? '') ? text : undefined;
}
