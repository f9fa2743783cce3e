/**
 * Reads the file of a volume, and looks at all that is in it.
 *
 * The pages of a transaction stay what they are while nobody commits, or while a reader of LMDB holds on to that
 * transaction or an older one; whoever reads sees to it.
 */

import { closeSync, fstatSync, fsyncSync, openSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { diskFailed, volumeMissing } from '../volume-errors.ts';
import type { Environment } from './environment.ts';
import { corrupt, damaged, loadStores, type VolumeContent } from './load-stores.ts';
import type { ReadContent } from './log-state.ts';
import { PageDamage, PageFile } from './page-file.ts';
import { unseal } from './record.ts';

export interface ReadVolume extends VolumeContent {
  /** LMDB's number of the commit that was read. */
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

/** Number of the newest commit. @throws TROUPE_STORAGE_MISSING, and as `readVolume` */
export function newestTransaction(path: string): number {
  const { pages, close } = openPages(path);
  close();
  return pages.meta.transaction;
}

/**
 * Brings both meta pages to the disk as they are seen. Under LMDB's lock of writers, before the first commit of an opening:
 *
 * 1. The meta page of a commit is said to have failed, and the disk has it all the same. LMDB puts back what was there before, in the
 *    page cache alone.
 * 2. The volume is opened again, and its first commit writes over pages of the failed one, which are free to it.
 * 3. Power is lost before that is synced. What the disk's meta page refers to is half gone.
 *
 * Written anew, since a sync does not try again what the disk has refused once.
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

function openPages(path: string): { readonly pages: PageFile; close(): void } {
  let file: number;
  try {
    file = openSync(dataFile(path), 'r');
  } catch (error) {
    // Only then: what can't be read may well be there.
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
