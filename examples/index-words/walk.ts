/** Lists the files under a folder in a deterministic order, without following symbolic links. */

import { type Dirent, lstatSync, readdirSync, type Stats } from 'node:fs';
import { sep } from 'node:path';

export interface File {
  readonly path: string;
  /** Bytes. */
  readonly size: number;
  /** Milliseconds since 1970. */
  readonly modified: number;
}

export interface Passed {
  links: number;
  /** Files and folders that could not be read or were deleted during the walk. */
  unreadable: number;
  tooLarge: number;
}

/** Files larger than this many bytes are skipped, to stay below the maximum string length. */
export const FILE_MAX = 2 ** 28;

/** @param passed Receives the counts of skipped entries. */
export function* walk(folder: string, passed: Passed): Generator<File> {
  let entries: Dirent[];
  try {
    entries = readdirSync(folder, { withFileTypes: true });
  } catch {
    passed.unreadable++;
    return;
  }
  entries.sort((a, b) => (a.name < b.name ? -1 : 1));
  for (const entry of entries) {
    const path = folder.endsWith(sep) ? folder + entry.name : folder + sep + entry.name;
    if (entry.isDirectory()) yield* walk(path, passed);
    else if (entry.isSymbolicLink()) passed.links++;
    else if (entry.isFile()) {
      const stats = statsOf(path);
      if (stats === undefined) passed.unreadable++;
      else if (stats.size > FILE_MAX) passed.tooLarge++;
      else yield { path, size: stats.size, modified: stats.mtimeMs };
    }
  }
}

/** Returns undefined if the file was deleted, its folder cannot be entered, or its path is too long. */
function statsOf(path: string): Stats | undefined {
  try {
    return lstatSync(path);
  } catch {
    return undefined;
  }
}
