/** Validates and opens what `storage.restore` lists: backup files, and stopped stores. */

import { hash } from 'node:crypto';
import { optionInvalid } from '@troupe/actors';
import {
  type ClientHost,
  createError,
  mustMatchBackup,
  type OpenBackup,
  type RestoreOptions,
  restoreOptionsOf,
} from '@troupe/service-kit';
import { openAnyBackup, RestoredCounters } from '@troupe/service-kit/internal';
import { DEFAULT_NAMES, NAMESPACES, type ServiceKind } from '../../namespaces.ts';
import { storeError } from '../errors.ts';
import { rowsOfBackup } from './backup-file.ts';
import { checkSource, readSource, type StoreSource, TABLE_DEFAULT } from './open-reader.ts';
import { PostgresReader } from './postgres-reader.ts';
import type { StoreReader } from './store-reader.ts';

/** The file of a backup, or a store that no system is using. */
export type RestoreSource = string | RestoreOptions | StoreSource;

export interface RestoreTarget {
  readonly host: ClientHost;
  readonly kind: ServiceKind;
  readonly name: string;
  readonly restore: unknown;
  /** The directory of the new store, if it has one. */
  readonly directory?: string;
  /** Whether several processes restore separately. Only a checksum shows that they have the same data. */
  readonly needsChecksums?: boolean;
}

export interface Source extends Pick<OpenBackup, 'file' | 'id' | 'margin' | 'counters'> {
  /** These are absent for a store, which is opened only if the restore has not been done. */
  readonly kind?: ServiceKind;
  readonly backup?: OpenBackup;
  /** This is absent for a backup. */
  readonly store?: StoreSource;
  open(): Promise<StoreReader | (Pick<StoreReader, 'kind' | 'rows'> & AsyncDisposable)>;
}

const isStore = (source: unknown): source is StoreSource =>
  typeof source === 'object' && source !== null && ('directory' in source || 'postgres' in source);

/** Returns the sources in an order that does not depend on that of the list. */
export async function openSources(target: RestoreTarget): Promise<Source[] | undefined> {
  const { host, kind, restore, directory } = target;
  if (restore === undefined) return undefined;
  const list = [restore].flat() as RestoreSource[];
  if (list.length === 0 || list.includes(undefined as never) || (kind !== 'durable' && Array.isArray(restore)))
    throw optionInvalid(
      'storage.restore',
      kind === 'durable' ? 'a file, a store or a list of them' : 'a file',
      restore,
    );
  const sources: Source[] = [];
  const kinds: ServiceKind[] = [];
  // A restore marks its directory before it reads. A wrong path must not leave that mark behind.
  const isFirstStart = directory !== undefined && (await host.disk.list(host.disk.resolve(directory))).length === 0;
  for (const each of list) {
    const source = isStore(each) ? storeSource(target, each) : await fileSource(target, each, kinds, list.length);
    sources.push(source);
    if (source.kind !== undefined) kinds.push(source.kind);
    else if (isFirstStart) {
      await using contents = await source.open();
      mustBeCombinable(kind, source.file, contents.kind, kinds, list.length);
      kinds.push(contents.kind);
    }
  }
  return sources.sort((a, b) => ((a.kind ?? a.file) < (b.kind ?? b.file) ? -1 : 1));
}

/** @throws TROUPE_BACKUP_MISMATCH */
export function mustBeCombinable(
  target: ServiceKind,
  file: string,
  kind: string,
  earlier: readonly string[],
  count: number,
): void {
  const accepted: readonly string[] =
    target !== 'durable' ? [target] : count > 1 ? NAMESPACES : [...NAMESPACES, target];
  if (accepted.includes(kind) && !earlier.includes(kind)) return;
  const message =
    target === 'durable'
      ? `Cannot restore ${file}: it has the data of a '${kind}' service. Pass at most one source of each of these kinds: ${accepted.join(', ')}.`
      : `Cannot restore ${file}: it is a backup of a '${kind}' service, not of a '${target}' service.`;
  throw createError('TROUPE_BACKUP_MISMATCH', message, { file });
}

async function fileSource(
  { host, kind: target, name }: RestoreTarget,
  restore: string | RestoreOptions,
  earlier: readonly string[],
  count: number,
): Promise<Source> {
  const optionsFor = (from: string) => restoreOptionsOf({ directory: '', restore }, from) as Required<RestoreOptions>;
  const { file, margin } = optionsFor(name);
  const backup = await openAnyBackup(host.disk, file, margin);
  const { header, id, counters } = backup;
  const kind = header.service as ServiceKind;
  mustBeCombinable(target, file, kind, earlier, count);
  mustMatchBackup(optionsFor(kind === target ? name : DEFAULT_NAMES[kind]), header, header);
  const contents = { kind, rows: () => rowsOfBackup(host, backup), [Symbol.asyncDispose]: async () => {} };
  return { file, id, margin: backup.margin, counters, kind, backup, open: async () => contents };
}

function storeSource({ host, needsChecksums }: RestoreTarget, source: StoreSource): Source {
  checkSource('a store in storage.restore', source, ['directory', 'postgres']);
  if (needsChecksums)
    throw optionInvalid(
      "storage.restore with 'processes'",
      'backup files, which `troupe data backup` writes',
      'a store',
    );
  // The connection is left out, because its password must not be logged and may change.
  const file =
    'directory' in source ? source.directory : `the PostgreSQL store ${source.postgres.table ?? TABLE_DEFAULT}`;
  const counters = new RestoredCounters({ createdAt: host.wall() });
  async function reconnectDelay(): Promise<number> {
    if ('directory' in source) return 0;
    await using reader = (await readSource(host, source)) as PostgresReader;
    return await reader.reconnectDelay();
  }
  async function open(): Promise<StoreReader> {
    const delay = await reconnectDelay();
    if (delay > 0) await host.sleep(delay);
    const reader = await readSource(host, source);
    try {
      if (!(reader instanceof PostgresReader && (await reader.isInUse()))) return reader;
      const message = `Cannot restore ${file}: a system is using it, and its later changes would be lost. Stop it, or restore a backup.`;
      throw storeError('TROUPE_ENTITY_STORE_IN_USE', message);
    } catch (error) {
      await reader[Symbol.asyncDispose]();
      throw error;
    }
  }
  return { file, id: hash('sha256', file), margin: counters.margin, counters, store: source, open };
}
