import { TroupeError } from '@troupe/protocol';
import type { Lifetime, LifetimeHost } from '../lifetime.ts';
import { ServiceHandle } from '../service-handle.ts';
import type { BackupSummary } from './backup-format.ts';
import { type BackupOptions, BackupRun } from './backup-run.ts';
import { writeBackup } from './write-backup.ts';

/** Yields the bytes of a backup file. Most services return the result of `encodeBackup`. */
export type BackupSource<Result = BackupSummary> = (run: BackupRun) => AsyncGenerator<Uint8Array, Result>;

/** The base of a handle to a service that stores data. */
export abstract class DurableHandle<Status = unknown, Result = BackupSummary> extends ServiceHandle<Status> {
  readonly #lifetime: Lifetime;

  constructor(lifetime: Lifetime<LifetimeHost>) {
    super(lifetime);
    // A service without a system has no backup source.
    this.#lifetime = lifetime as Lifetime;
  }

  /**
   * Writes a backup to a new file while the service keeps serving. It has every change that was acknowledged before the
   * call. To restore it, pass the file to `start` as `storage.restore`.
   *
   * @throws (rejects) TROUPE_BACKUP_FAILED if the file exists or cannot be written, TROUPE_SERVICE_UNSUPPORTED if an
   * external server holds the data, and the errors of the service's reads. No file is left.
   * @example
   * ```ts
   * await handle.backup('backups/monday', { onProgress: ({ bytes }) => console.log(bytes) });
   * ```
   */
  async backup(file: string, options: BackupOptions = {}): Promise<Result> {
    return await writeBackup(this.#lifetime.host, file, this.backupChunks(options));
  }

  /** @internal Yields the bytes of a backup file. @throws TROUPE_OPTION_INVALID, TROUPE_SERVICE_… */
  backupChunks(options: BackupOptions): AsyncGenerator<Uint8Array, Result> {
    const source = this.backupSource();
    const run = new BackupRun(this.#lifetime, options);
    run.mustContinue();
    return source(run);
  }

  /** @internal @throws TROUPE_SERVICE_UNSUPPORTED */
  protected abstract backupSource(): BackupSource<Result>;
}

/** Returns the error for a backup or a member change that the service's storage does not allow. */
export function unsupported(name: string, action: string, reason: string): Error {
  const message = `Cannot ${action} '${name}': ${reason}.`;
  return new TroupeError('TROUPE_SERVICE_UNSUPPORTED', message, { data: { name }, kind: 'invalid' });
}
