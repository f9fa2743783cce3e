/**
 * Makes files and directories durable on each platform. Node.js implements `fsync` and `fdatasync` with F_FULLFSYNC on
 * macOS and with FlushFileBuffers on Windows, both of which flush the drive's cache.
 */

import { open } from 'node:fs/promises';

/** Errors that mean that a directory cannot be opened for writing or flushed on this file system. */
const UNSUPPORTED: ReadonlySet<unknown> = new Set(['EISDIR', 'EPERM', 'EACCES', 'EINVAL', 'ENOTSUP']);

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
