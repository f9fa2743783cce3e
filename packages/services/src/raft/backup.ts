/** A backup: all that a machine held at an index, in one file that says so, with a checksum. */
import { createHash, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { type FileHandle, open, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { plainFromBytes, plainToBytes } from '@troupe/raft';
import { type BootstrapOptions, bootstrapFrom } from './bootstrap.ts';
import { raftError } from './errors.ts';
import { mustBeAnother } from './member-options.ts';

const BACKUP_FORMAT = 'troupe raft backup 1';
const CHECKSUM_BYTES = 32;

export interface Backup {
  readonly format: typeof BACKUP_FORMAT;
  /** Whose it was. */
  readonly cluster: string;
  /** The version of the machine that it is of. Early backups have none. */
  readonly machine?: string;
  /** Of the last command in it. */
  readonly index: number;
  /** Log time of that. */
  readonly time: number;
  readonly data: Uint8Array;
}

/**
 * A new file that is to hold a backup. It gets its name once it is whole, so a process that is killed leaves nothing in the way of the
 * next; where it does not come to that, it is removed again.
 */
export class BackupFile implements AsyncDisposable {
  private readonly file: string;
  private readonly handle: FileHandle;
  /** Where it is now. */
  private path: string;
  private isDurable = false;

  private constructor(file: string, path: string, handle: FileHandle) {
    this.file = file;
    this.path = path;
    this.handle = handle;
  }

  /** @throws (rejects) TROUPE_RAFT_BACKUP_FAILED */
  static async create(file: string): Promise<BackupFile> {
    try {
      mustBeFree(file);
      // Of its own, also where two are made for one name; and it fits wherever that does.
      const path = join(dirname(file), `backup-${randomUUID()}.part`);
      return new BackupFile(file, path, await open(path, 'wx'));
    } catch (error) {
      throw notWritten(file, error);
    }
  }

  /** @throws (rejects) TROUPE_RAFT_BACKUP_FAILED */
  async write(content: Omit<Backup, 'format'>): Promise<void> {
    const backup: Backup = { format: BACKUP_FORMAT, ...content };
    try {
      await this.handle.writeFile(withChecksum(plainToBytes(backup)));
      await this.handle.sync();
      mustBeFree(this.file);
      await rename(this.path, this.file);
      this.path = this.file;
      await using directory = await open(dirname(this.file));
      await directory.sync();
      this.isDurable = true;
    } catch (error) {
      throw notWritten(this.file, error);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.handle.close();
    if (!this.isDurable) await rm(this.path, { force: true });
  }
}

/**
 * Bootstraps a new cluster, under a name of its own, with what a backup holds. Start it with the same machine: another is refused,
 * but with `acceptMachine`.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_BACKUP_MISSING, TROUPE_RAFT_BACKUP_MALFORMED, TROUPE_RAFT_STORE_EXISTS
 */
export async function restore(file: string, options: BootstrapOptions): Promise<void> {
  const backup = await readBackup(file);
  mustBeAnother('cluster', options?.cluster, backup.cluster);
  await bootstrapFrom(backup, options);
}

/** @throws (rejects) TROUPE_RAFT_BACKUP_MISSING, TROUPE_RAFT_BACKUP_MALFORMED */
export async function readBackup(file: string): Promise<Backup> {
  const bytes = await readFile(file).catch((error: Error) => {
    const message = `Expected a backup at ${file}, got none that can be read: ${error.message}. Nothing was written.`;
    throw raftError('TROUPE_RAFT_BACKUP_MISSING', message, { file }, error);
  });
  const content = bytes.subarray(CHECKSUM_BYTES);
  if (!checksum(content).equals(bytes.subarray(0, CHECKSUM_BYTES)))
    throw malformedBackup(file, 'a checksum that fits its content', 'another');
  const backup = plainFromBytes(content) as Backup;
  if (backup.format !== BACKUP_FORMAT) throw malformedBackup(file, `'${BACKUP_FORMAT}'`, backup.format);
  return backup;
}

/** A rename would replace what is there. */
function mustBeFree(file: string): void {
  if (existsSync(file)) throw Object.assign(new Error('there is one already'), { code: 'EEXIST' });
}

function withChecksum(content: Uint8Array): Uint8Array {
  return Buffer.concat([checksum(content), content]);
}

function checksum(content: Uint8Array): Buffer {
  return createHash('sha256').update(content).digest();
}

function notWritten(file: string, error: unknown): Error {
  return raftError(
    'TROUPE_RAFT_BACKUP_FAILED',
    `Expected a new file for the backup at ${file}, got: ${(error as Error).message}. Nothing was kept.`,
    { file, reason: (error as NodeJS.ErrnoException).code },
    error,
  );
}

function malformedBackup(file: string, expected: string, got: unknown): Error {
  return raftError(
    'TROUPE_RAFT_BACKUP_MALFORMED',
    `Expected ${expected} in the backup ${file}, got ${String(got)}. Take another; nothing was written.`,
    { file },
  );
}
