/** Opens a store or a backup for reading. */

import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { PostgresConnectionOptions } from '@troupe/postgres';
import { Connections, mustBeTableName } from '@troupe/postgres/internal';
import { createError } from '@troupe/service-kit';
import { currentHost, openAnyBackup } from '@troupe/service-kit/internal';
import { openTable, type Table, type TableOptions } from '@troupe/storage';
import { DEFAULT_NAMES, type ServiceKind } from '../../namespaces.ts';
import { checkCollections } from '../embedded-collections.ts';
import { storeError } from '../errors.ts';
import { rowsOfBackup } from './backup-file.ts';
import { PostgresReader } from './postgres-reader.ts';
import type { StoreReader, TransferHost } from './store-reader.ts';
import { readDirectory, TableReader } from './table-reader.ts';

/** A store that exists: the directory of a stopped application, or tables in PostgreSQL. */
export type StoreSource =
  | { readonly directory: string }
  | {
      /** The connection, and the `table` of the store, which is `'troupe_durable'` by default. */
      readonly postgres: PostgresConnectionOptions & { readonly table?: string };
    };

/** A store, or the file of a backup. */
export type DataSource = StoreSource | { readonly backup: string };

export const TABLE_DEFAULT = `troupe_${DEFAULT_NAMES.durable}`;

/** @throws TROUPE_OPTION_INVALID */
export function checkSource(what: string, source: DataSource, forms: readonly string[]): void {
  const expected = forms.map((form) => `{ ${form} }`).join(' or ');
  if (typeof source !== 'object' || source === null) throw optionInvalid(what, expected, typeof source);
  mustHaveOnly(what, source, forms);
  const [entry, ...others] = Object.entries(source);
  if (entry === undefined || others.length > 0) throw optionInvalid(what, expected, `{ ${Object.keys(source)} }`);
  if ('postgres' in source) {
    mustBeObject('the options of the PostgreSQL store', source.postgres);
    mustBeTableName('the table of the PostgreSQL store', source.postgres.table ?? TABLE_DEFAULT);
  } else if (typeof entry[1] !== 'string' || entry[1] === '') throw optionInvalid(entry[0], 'a path', entry[1]);
}

/**
 * Opens a store or a backup without a system.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_STORAGE_…, TROUPE_BACKUP_…, TROUPE_ENTITY_STORE_…
 */
export const openReader = (source: DataSource): Promise<StoreReader> =>
  readSource({ ...currentHost(), nextTurn: () => setImmediate() }, source);

/** Like `openReader`, on a system's host. */
export async function readSource(
  host: TransferHost,
  source: DataSource,
  validate?: TableOptions['validate'],
): Promise<StoreReader> {
  checkSource('the source', source, ['directory', 'postgres', 'backup']);
  if ('backup' in source) return await readBackup(host, source.backup);
  if ('directory' in source) return await readDirectory(host, source.directory, validate);
  const { table = TABLE_DEFAULT, ...pooling } = source.postgres;
  const connections = await Connections.open(pooling, {
    log: host.log,
    clientMissing: (message, cause) => storeError('TROUPE_ENTITY_STORE_CLIENT_MISSING', message, {}, cause),
  });
  return await PostgresReader.open(connections, table, () => connections.close()).catch(async (error: unknown) => {
    await connections.close();
    throw error;
  });
}

/** A backup is not in the order of its keys, so it is copied to a table in the temporary directory. */
async function readBackup(host: TransferHost, file: string): Promise<StoreReader> {
  const { disk } = host;
  const backup = await openAnyBackup(disk, file);
  const { service } = backup.header;
  if (!Object.hasOwn(DEFAULT_NAMES, service)) {
    const message = `Cannot read ${file}: it is a backup of a '${service}' service, not of entities, queues or workflows.`;
    throw createError('TROUPE_BACKUP_MISMATCH', message, { file });
  }
  const folder = await mkdtemp(join(tmpdir(), 'troupe-backup-'));
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  let table: Table | undefined;
  const close = async (): Promise<void> => {
    await table?.close().catch(() => {});
    remove();
    process.off('exit', remove);
  };
  process.on('exit', remove);
  try {
    table = await openTable({ path: join(folder, 'copy'), owner: 'backup' });
    for await (const page of rowsOfBackup(host, backup)) await table.commit(page);
    checkCollections(table, file);
    return new TableReader(host, table, service as ServiceKind, close);
  } catch (error) {
    await close();
    throw error;
  }
}
