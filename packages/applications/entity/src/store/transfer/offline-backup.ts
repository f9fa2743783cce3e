/** Writes a backup of a store that is open for reading, without a system. */

import { randomUUID } from 'node:crypto';
import { type BackupOptions, BackupRun, type BackupSummary, type Lifetime, writeBackup } from '@troupe/service-kit';
import { currentHost } from '@troupe/service-kit/internal';
import { DEFAULT_NAMES } from '../../namespaces.ts';
import { decodeIdentity, IDENTITY } from '../identity.ts';
import { encodeRows } from './backup-file.ts';
import type { StoreReader } from './store-reader.ts';

/** @throws (rejects) as `handle.backup` does */
export async function backUpReader(reader: StoreReader, file: string, options: BackupOptions): Promise<BackupSummary> {
  const identity = await reader.record(IDENTITY);
  const name = identity === undefined ? DEFAULT_NAMES[reader.kind] : decodeIdentity(identity).name;
  const host = { ...currentHost(), now: () => performance.now(), randomId: randomUUID };
  // A backup uses only the name and the clocks of a handle's lifetime.
  const run = new BackupRun({ name, host, isClosed: false } as unknown as Lifetime, options);
  run.mustContinue();
  return await writeBackup(host, file, encodeRows(run, reader.kind, reader.rows()));
}
