/** Reads Raft backups and restores clusters from them. `handle.backup` writes them. */
import { type BackupFormat, type Backup as BackupOf, readBackupFile } from '@troupe/replication';
import { type BootstrapOptions, bootstrapFrom } from './bootstrap.ts';
import { mustBeAnother } from './member-options.ts';

export const BACKUP_FORMAT: BackupFormat<'troupe raft backup 1'> = {
  name: 'troupe raft backup 1',
  missing: 'TROUPE_RAFT_BACKUP_MISSING',
  malformed: 'TROUPE_RAFT_BACKUP_MALFORMED',
  failed: 'TROUPE_RAFT_BACKUP_FAILED',
};

/** The contents of a Raft backup file. */
export type Backup = BackupOf<typeof BACKUP_FORMAT.name>;

/**
 * Bootstraps a new cluster from a backup. The new cluster must have a different name. Start it with the same machine, or with
 * `acceptMachine`.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_BACKUP_MISSING, TROUPE_RAFT_BACKUP_MALFORMED, TROUPE_RAFT_STORE_EXISTS
 */
export async function restore(file: string, options: BootstrapOptions): Promise<void> {
  const backup = await readBackup(file);
  mustBeAnother('name', options?.name ?? options?.cluster, backup.cluster);
  await bootstrapFrom(backup, options);
}

/**
 * Reads a backup file and verifies its checksum.
 *
 * @throws (rejects) TROUPE_RAFT_BACKUP_MISSING, TROUPE_RAFT_BACKUP_MALFORMED
 */
export function readBackup(file: string): Promise<Backup> {
  return readBackupFile(BACKUP_FORMAT, file);
}
