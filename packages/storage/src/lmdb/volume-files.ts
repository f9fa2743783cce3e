/**
 * Whether the files of an open volume still have their names. One without a name takes what it is given, and is gone with the last
 * process that has it open.
 *
 * A look costs one system call: at the directory, whose time changes with each name in it. A file of the journal is never asked for
 * its own times: after that, Linux writes its inode with the next append.
 */

import { existsSync, type Stats, statSync } from 'node:fs';
import { JOURNAL_FILES, journalPath } from '../journal/journal.ts';
import { lockFile } from './environment.ts';
import { dataFile } from './read-volume.ts';

/** Changes within so long may be given the same time: by the kernel's clock, and by a file system of whole seconds. @units milliseconds */
const GRAIN = 50;
const COARSE_GRAIN = 2_000;

export type Missing = 'nothing' | 'journal' | 'data';

export class VolumeFiles {
  private readonly path: string;
  private readonly journals: readonly string[];
  /** The files of LMDB, whatever is at their paths by now. Beside a new lock file another process would write, too. */
  private readonly inodes: readonly (readonly [file: string, inode: number | undefined])[];
  /** The directory as it was when nothing was missing. */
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
