import { dirname } from 'node:path';
import type { Disk } from '@troupe/actors';

/**
 * Creates or replaces a small file atomically and durably, together with its directory.
 *
 * @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED
 */
export async function writeDurably(disk: Disk, path: string, text: string): Promise<void> {
  await disk.makeDirectory(dirname(path));
  await disk.writeFile(`${path}.part`, text);
  await disk.rename(`${path}.part`, path);
  await disk.syncDirectory(dirname(path));
}

/**
 * Removes a file or directory durably, if it exists.
 *
 * @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED
 */
export async function removeDurably(disk: Disk, path: string): Promise<void> {
  await disk.remove(path);
  await disk.syncDirectory(dirname(path));
}

/**
 * Returns the text of a file, or undefined if it does not exist.
 *
 * @throws (rejects) TROUPE_STORAGE_FAILED
 */
export async function readText(disk: Disk, path: string): Promise<string | undefined> {
  const bytes = await disk.readFile(path);
  return bytes && new TextDecoder().decode(bytes);
}
