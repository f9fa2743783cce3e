/**
 * Reads and validates the data file of a volume.
 *
 * The caller must keep the pages stable, either by preventing commits or by holding an LMDB read transaction that is no
 * newer than the commit being read.
 */

import { closeSync, fstatSync, fsyncSync, openSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { corrupt, diskFailed, volumeMissing } from '../volume-errors.ts';
import type { Environment } from './environment.ts';
import { damaged, loadStores, type VolumeContent } from './load-stores.ts';
import type { ReadContent } from './log-state.ts';
import { PageDamage, PageFile } from './page-file.ts';
import { unseal } from './record.ts';

export interface ReadVolume extends VolumeContent {
  /** The LMDB transaction id of the commit that was read. */
  readonly transaction: number;
}

const ABSENT: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR']);

export function dataFile(path: string): string {
  return join(path, 'data.mdb');
}

export function readerOf(environment: Environment, path: string): ReadContent {
  return (key) => {
    const record = environment.get(key);
    const content = record === undefined ? undefined : unseal(key, record);
    if (content === undefined) throw corrupt(path, `a record whose checksum is wrong (key ${key.toString('hex')})`);
    return content;
  };
}

/** @throws TROUPE_STORAGE_CORRUPT, TROUPE_STORAGE_TRUNCATED, TROUPE_STORAGE_VERSION, TROUPE_STORAGE_FAILED */
export function* readVolume(path: string, read: ReadContent): Generator<void, ReadVolume> {
  const { pages, close } = openPages(path);
  try {
    return { ...(yield* loadStores(path, pages, read)), transaction: pages.meta.transaction };
  } catch (error) {
    throw damaged(path, error);
  } finally {
    close();
  }
}

/** Returns the id of the newest commit. @throws TROUPE_STORAGE_MISSING, or any error of `readVolume`. */
export function newestTransaction(path: string): number {
  const { pages, close } = openPages(path);
  close();
  return pages.meta.transaction;
}

/**
 * Writes both meta pages from the page cache to the disk. Call it under LMDB's writer lock, before the first commit of
 * an opening. It prevents this sequence:
 *
 * 1. Writing a commit's meta page reports an error, but the page reaches the disk. LMDB restores the old page only in
 * the page cache.
 * 2. The volume is reopened. Its first commit overwrites pages of the failed commit, which it considers free.
 * 3. Power is lost before that commit is synced. The meta page on disk now refers to overwritten pages.
 *
 * A sync alone is not enough, because the kernel does not retry a write that has failed.
 */
export function rewriteMetaPages(path: string): void {
  const file = openSync(dataFile(path), 'r+');
  try {
    const { pageBytes } = new PageFile(file, fstatSync(file).size).meta;
    const pages = Buffer.alloc(2 * pageBytes);
    readSync(file, pages, 0, pages.length, 0);
    writeSync(file, pages, 0, pages.length, 0);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

export function openPages(path: string): { readonly pages: PageFile; close(): void } {
  let file: number;
  try {
    file = openSync(dataFile(path), 'r');
  } catch (error) {
    // Report MISSING only if the file is definitely absent. An unreadable file may still exist.
    throw ABSENT.has((error as { code?: unknown }).code) ? volumeMissing(path) : diskFailed(path, error);
  }
  const close = () => closeSync(file);
  try {
    return { pages: new PageFile(file, fstatSync(file).size), close };
  } catch (error) {
    close();
    throw error instanceof PageDamage ? damaged(path, error) : diskFailed(path, error);
  }
}
