/**
 * The backups of entity stores. A file holds rows, or the snapshot that a Raft member has streamed. Both restore into
 * every store.
 */

import { STATE } from '@troupe/replication';
import {
  type BackupPage,
  type BackupRun,
  type BackupSummary,
  encodeBackup,
  type OpenBackup,
} from '@troupe/service-kit';
import { ROWS } from '@troupe/service-kit/internal';
import { pack, unpack } from 'msgpackr';
import type { ServiceKind } from '../../namespaces.ts';
import { rowsOfSnapshot } from './raft-rows.ts';
import { bufferOf, type Row, type RowPages } from './rows.ts';
import type { TransferHost } from './store-reader.ts';

/** The `definition` in the header of a backup. Releases gave these names, so PostgreSQL's backups use the first too. */
export const LAYOUTS = { rows: 'local store', snapshot: 'Raft store' } as const;

/** Yields the bytes of a backup file. */
export function encodeRows(
  run: BackupRun,
  kind: ServiceKind,
  rows: RowPages,
): AsyncGenerator<Uint8Array, BackupSummary> {
  async function* pages(): AsyncIterable<BackupPage> {
    for await (const page of rows) {
      const bytes = pack(page);
      run.copied(bytes.length);
      yield [ROWS, bytes];
    }
  }
  return encodeBackup(run, { service: kind, definition: LAYOUTS.rows }, pages());
}

export async function* rowsOfBackup(host: TransferHost, backup: OpenBackup): RowPages {
  if (backup.has(STATE)) return yield* rowsOfSnapshot(host, await backup.read(STATE));
  for await (const page of backup.pages(ROWS))
    yield (unpack(page) as Row[]).map(([key, value]) => [bufferOf(key), bufferOf(value)]);
}
