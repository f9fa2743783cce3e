/**
 * Classifies I/O errors as either "out of space", which can be retried, or a failure that leaves the data uncertain.
 */

import { randomUUID } from 'node:crypto';
import { open, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { diskFailed, diskFull } from '../volume-errors.ts';
import { dataFile } from './read-volume.ts';

/** The codes of Node.js, and LMDB's MDB_MAP_FULL. */
const FULL: ReadonlySet<unknown> = new Set(['ENOSPC', 'EFBIG', 'EDQUOT', -30792]);
/** LMDB reports the operating system's numbers for a full disk, a file that is too large and an exceeded quota. */
const FULL_NUMBERS = { linux: [28, 27, 122], windows: [39, 112, 223, 1295], bsd: [28, 27, 69] };
/** When a backup runs out of space, lmdb-js reports only this message and no code. */
const NO_ROOM = 'No space left on device';
const EIO = 5;
/** Space that a commit may need in addition to its records, for branch pages and free lists. */
const MARGIN_BYTES = 1024 * 1024;
const PIECE_BYTES = 1024 * 1024;

/** Returns whether an error of Node.js or LMDB means that there is no space left. */
export function isFull(error: unknown): boolean {
  const { code, errno, message } = error as { code?: unknown; errno?: unknown; message?: unknown };
  // Node.js has no code for EDQUOT, so check the number too.
  return FULL.has(code) || isFullNumber(code) || isFullNumber(errno) || (code === undefined && message === NO_ROOM);
}

function isFullNumber(value: unknown): boolean {
  if (typeof value !== 'number') return false;
  if (process.platform === 'win32') return FULL_NUMBERS.windows.includes(value);
  return FULL_NUMBERS[/darwin|bsd/.test(process.platform) ? 'bsd' : 'linux'].includes(Math.abs(value));
}

/**
 * Returns whether a commit of `bytes` bytes failed for lack of space.
 *
 * LMDB reports a short write on a full disk as EIO, just like a hardware failure. To distinguish them, this function
 * writes a probe file of similar size. It writes from the offset where the data file ends, so that it also detects a
 * file size limit.
 */
export async function wasOutOfSpace(error: unknown, path: string, bytes: number): Promise<boolean> {
  if ((error as { code?: unknown }).code !== EIO) return isFull(error);
  return await lacksSpace(path, 2 * bytes + MARGIN_BYTES);
}

/** Returns whether the data file cannot grow by this many bytes. */
export async function lacksSpace(path: string, bytes: number): Promise<boolean> {
  const probe = join(path, `.${randomUUID()}.room`);
  try {
    const { size } = await stat(dataFile(path));
    await using file = await open(probe, 'wx');
    const piece = Buffer.alloc(Math.min(bytes, PIECE_BYTES));
    for (let at = 0; at < bytes;) at += (await file.write(piece, 0, piece.length, size + at)).bytesWritten;
    return false;
  } catch (refusal) {
    return isFull(refusal);
  } finally {
    // A failed file system may reject the removal too. That must not hide the result.
    await rm(probe, { force: true }).catch(() => {});
  }
}

/** Wraps an I/O error as TROUPE_STORAGE_FULL or TROUPE_STORAGE_FAILED. Returns a Troupe error unchanged. */
export async function diskError(error: unknown, path: string, directory: string = path): Promise<unknown> {
  const { code } = error as { code?: unknown };
  if (typeof code === 'string' && code.startsWith('TROUPE_')) return error;
  return (await wasOutOfSpace(error, directory, 0)) ? diskFull(path, error) : diskFailed(path, error);
}
