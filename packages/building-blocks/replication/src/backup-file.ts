/** A backup file holds the whole state of a machine at one log index, preceded by a SHA-256 checksum. */
import { createHash } from 'node:crypto';
import { dirname, join } from 'node:path';
import type { Disk } from '@troupe/actors';
import { type ErrorCode, TroupeError } from '@troupe/protocol';
import { currentDisk } from '@troupe/service-kit';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';

const CHECKSUM_BYTES = 32;

/** A protocol's backup format and error codes. */
export interface BackupFormat<Name extends string = string> {
  /** The name and version stored in each file. */
  readonly name: Name;
  readonly missing: ErrorCode;
  readonly malformed: ErrorCode;
  /** The file could not be written. */
  readonly failed: ErrorCode;
}

/** The contents of a backup file. */
export interface Backup<Name extends string = string> {
  readonly format: Name;
  /** The cluster that it was taken from. */
  readonly cluster: string;
  /** The version of the machine. Early backups have none. */
  readonly machine?: string;
  /** The log index of the last command that it includes. */
  readonly index: number;
  /** The log time of that command. */
  readonly time: number;
  readonly data: Uint8Array;
}

/**
 * A backup file being written. It has a temporary name until it is complete, so a killed process does not block the next backup.
 * Disposing of an incomplete file removes it.
 *
 * @deprecated Use `handle.backup`, which does not hold the state in memory.
 */
export class BackupFile implements AsyncDisposable {
  private readonly format: BackupFormat;
  private readonly file: string;
  private readonly disk: Disk;
  private currentPath: string;
  /** False once the file is durable or removed. Another backup may then have taken its temporary name. */
  private isOpen = true;

  private constructor(format: BackupFormat, file: string, path: string, disk: Disk) {
    this.format = format;
    this.file = file;
    this.currentPath = path;
    this.disk = disk;
  }

  /**
   * Creates the temporary file.
   *
   * @throws (rejects) the format's `failed` code, also if `file` exists
   */
  static async create(format: BackupFormat, file: string): Promise<BackupFile> {
    try {
      const disk = currentDisk();
      await mustNotExist(disk, file);
      return new BackupFile(format, file, await createTemporary(disk, dirname(file)), disk);
    } catch (error) {
      throw writeFailed(format, file, error);
    }
  }

  /**
   * Writes the backup, gives the file its name, and makes both durable.
   *
   * @throws (rejects) the format's `failed` code
   */
  async write(content: Omit<Backup, 'format'>): Promise<void> {
    const backup: Backup = { format: this.format.name, ...content };
    try {
      if (!this.isOpen) throw new Error('it was already written or disposed of');
      const bytes = plainToBytes(backup);
      await this.disk.appendFile(this.currentPath, Buffer.concat([checksum(bytes), bytes]));
      await mustNotExist(this.disk, this.file);
      await this.disk.rename(this.currentPath, this.file);
      this.currentPath = this.file;
      await this.disk.syncDirectory(dirname(this.file));
      this.isOpen = false;
    } catch (error) {
      throw writeFailed(this.format, this.file, error);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.isOpen) return;
    this.isOpen = false;
    await this.disk.remove(this.currentPath);
  }
}

/**
 * Reads a backup file and verifies its checksum and format.
 *
 * @deprecated Use `readBackup` of `troupe/raft`.
 * @throws (rejects) the format's `missing` and `malformed` codes
 */
export async function readBackupFile<Name extends string>(
  format: BackupFormat<Name>,
  file: string,
): Promise<Backup<Name>> {
  const data = { file };
  const missing = (error: Error): never => {
    const cause = (error.cause ?? error) as Error;
    const message = `Cannot read the backup ${file}: ${cause.message}. Nothing was written.`;
    throw new TroupeError(format.missing, message, { data, cause });
  };
  const bytes =
    (await currentDisk().readFile(file).catch(missing)) ??
    missing(Object.assign(new Error('it does not exist'), { code: 'ENOENT' }));
  const malformed = (why: string): Error =>
    new TroupeError(
      format.malformed,
      `Cannot use the backup ${file}: ${why}. Nothing was written. Use another backup.`,
      { data },
    );
  const content = bytes.subarray(CHECKSUM_BYTES);
  if (!checksum(content).equals(bytes.subarray(0, CHECKSUM_BYTES)))
    throw malformed('its checksum does not match its content');
  const backup = plainFromBytes(content) as Backup<Name>;
  if (backup.format !== format.name) throw malformed(`its format is '${String(backup.format)}', not '${format.name}'`);
  return backup;
}

/** Takes the first free name. Creation is exclusive, so concurrent backups get different files. */
async function createTemporary(disk: Disk, directory: string): Promise<string> {
  for (let number = 1; ; number++) {
    const path = join(directory, `backup-${number}.part`);
    try {
      await disk.writeFile(path, '', { exclusive: true });
      return path;
    } catch (error) {
      if ((causeOf(error) as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
  }
}

const causeOf = (error: unknown): unknown => (error as Error).cause ?? error;

/** `rename` would silently replace an existing file. */
async function mustNotExist(disk: Disk, file: string): Promise<void> {
  if (await disk.exists(file)) throw Object.assign(new Error('the file already exists'), { code: 'EEXIST' });
}

function checksum(content: Uint8Array): Buffer {
  return createHash('sha256').update(content).digest();
}

function writeFailed(format: BackupFormat, file: string, error: unknown): Error {
  const cause = causeOf(error);
  const { message, code } = cause as NodeJS.ErrnoException;
  return new TroupeError(format.failed, `Cannot write the backup ${file}: ${message}. No partial file was kept.`, {
    data: { file, reason: code },
    cause,
  });
}
