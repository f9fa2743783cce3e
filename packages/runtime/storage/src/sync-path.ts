/**
 * Makes files and directories durable on each platform. Node.js implements `fsync` and `fdatasync` with F_FULLFSYNC on
 * macOS and with FlushFileBuffers on Windows, both of which flush the drive's cache.
 */

import { open } from 'node:fs/promises';
import { dirname } from 'node:path';

/** Errors that mean that a directory cannot be opened for writing or flushed on this file system. */
const UNSUPPORTED: ReadonlySet<unknown> = new Set(['EISDIR', 'EPERM', 'EACCES', 'EINVAL', 'ENOTSUP']);
/** Errors that mean that this process cannot sync a directory above its own data. */
const NOT_SYNCABLE: ReadonlySet<unknown> = new Set([...UNSUPPORTED, 'EROFS']);

/** Whether a write with O_DSYNC is durable. On macOS it does not flush the drive's cache, and Windows has no O_DSYNC. */
export function hasDurableWrites(): boolean {
  return process.platform === 'linux';
}

/** Makes the contents of a file durable. */
export async function syncFile(path: string): Promise<void> {
  // Windows can flush only a handle that has write access.
  const file = await open(path, process.platform === 'win32' ? 'r+' : 'r');
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

/**
 * Makes the entries of a directory durable. Call it after creating or renaming a file.
 *
 * On Windows, it does nothing if the file system cannot flush a directory.
 */
export async function syncDirectory(path: string): Promise<void> {
  try {
    await syncFile(path);
  } catch (error) {
    if (process.platform !== 'win32' || !UNSUPPORTED.has((error as { code?: unknown }).code)) throw error;
  }
}

/**
 * Makes an absolute path durable by syncing every directory above it, except those that this process cannot sync. An
 * existing path needs this too, because its creator may have been killed before it synced.
 */
export async function syncAncestors(path: string): Promise<void> {
  for (let child = path; child !== dirname(child); child = dirname(child))
    await syncFile(dirname(child)).catch((error: NodeJS.ErrnoException) => {
      if (!NOT_SYNCABLE.has(error.code)) throw error;
    });
}
