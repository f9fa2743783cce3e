/**
 * Detects that the files of an open volume were removed or replaced. Writes to an unlinked file succeed, but the data
 * is lost when the last process closes it.
 *
 * A check usually costs one stat of the directory, whose ctime changes whenever its entries do. Journal files are never
 * passed to stat, because Linux would then write their inode with the next append.
 */

import { existsSync, type Stats, statSync } from 'node:fs';
import { JOURNAL_FILES, journalPath } from '../journal/journal.ts';
import { lockFile } from './environment.ts';
import { dataFile } from './read-volume.ts';

/** Timestamp granularity of the kernel, and of file systems with whole-second times. @units milliseconds */
const GRAIN = 50;
const COARSE_GRAIN = 2_000;

export type Missing = 'nothing' | 'journal' | 'data';

export class VolumeFiles {
  private readonly path: string;
  private readonly journals: readonly string[];
  /** The original inodes of LMDB's files. If the lock file were replaced, another process could write concurrently. */
  private readonly inodes: readonly (readonly [file: string, inode: number | undefined])[];
  /** The directory's stats at the last check that found nothing missing. */
  private whole: Stats | undefined;

  constructor(path: string, epoch: number) {
    this.path = path;
    this.journals = JOURNAL_FILES.map((file) => journalPath(path, epoch, file));
    const files = [dataFile(path), lockFile(path)];
    this.inodes = files.map((file) => [file, statSync(file, { throwIfNoEntry: false })?.ino]);
  }

  missing(hasJournal: boolean): Missing {
    const { path, whole } = this;
    try {
      const directory = statSync(path);
      if (directory.ino === whole?.ino && directory.ctimeMs === whole.ctimeMs) return 'nothing';
      const isSettled = Date.now() - directory.ctimeMs > (directory.ctimeMs % 1_000 === 0 ? COARSE_GRAIN : GRAIN);
      if (this.inodes.some(([file, inode]) => statSync(file).ino !== inode)) return 'data';
      if (hasJournal && !this.journals.every((file) => existsSync(file))) return 'journal';
      if (isSettled) this.whole = directory;
      return 'nothing';
    } catch {
      return 'data';
    }
  }
}
