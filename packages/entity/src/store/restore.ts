/**
 * Reads `storage.restore` for a directory or a Raft store. A `durable` store also merges the backups of separate entities,
 * queues and workflows. Their types have different prefixes, so no records collide. Each shard gets the highest of its
 * epochs, so that receivers take no new message for a duplicate.
 */

import type { Table, TableChange } from '@troupe/actors/host';
import { rewriteSnapshot, STATE } from '@troupe/replication';
import {
  type BackupSubject,
  type ClientHost,
  type OpenBackup,
  openBackup,
  type RestorePlan,
  type StorageOption,
} from '@troupe/service-kit';
import { combinedPlan, fillTable, openBackups, type TableSource } from '@troupe/service-kit/internal';
import type { StateMachine } from '@troupe/state-machine';
import { DEFAULT_NAMES } from '../namespaces.ts';
import { RULES } from '../rules.ts';
import { checkCollections } from './embedded-collections.ts';
import { afterNumber, entityKey, FLOAT_BYTES, numbered, numberOf, Tag, withFloat } from './embedded-rows.ts';
import { type EntityData, EntityTables } from './entity-tables.ts';
import { decodeIdentity, encodeIdentity, ID_LENGTH, IDENTITY } from './identity.ts';

interface Target {
  readonly host: ClientHost;
  readonly name: string;
  readonly storage: StorageOption;
  readonly subject: BackupSubject;
}

/** The backups of separate services, by namespace. */
type Separate = Map<string, OpenBackup>;

/** Returns the initial rows of a directory. @throws (rejects) the errors of `openBackup` */
export async function tableRestore(target: Target): Promise<TableSource | undefined> {
  const backups = await backupsOf(target);
  if (backups === undefined) return undefined;
  if (backups instanceof Map) return mergedTable(target, backups);
  const fill = async (table: Table): Promise<void> => {
    await fillTable(table, backups);
    const key = entityKey(IDENTITY);
    const record = table.get(key)?.subarray(FLOAT_BYTES);
    if (record !== undefined) await table.commit([[key, withFloat(Number.NaN, renamed(target, record))]]);
  };
  return { file: backups.file, id: backups.id, counters: backups.counters, fill };
}

function mergedTable(target: Target, backups: Separate): TableSource {
  const plan = combinedPlan(backups.values());
  const key = entityKey(IDENTITY);
  const fill = async (table: Table): Promise<void> => {
    const ids: Record<string, string> = {};
    for (const [namespace, backup] of backups) {
      const header = table.get(Uint8Array.of(Tag.Collections));
      const offset = RULES.collectionOffset(header === undefined ? 0 : numberOf(Buffer.from(header)));
      await fillTable({ commit: (rows) => table.commit(rows.map((row) => mergedRow(table, row, offset))) }, backup);
      checkCollections(table, backup.file);
      ids[namespace] = idIn(table.get(key)?.subarray(FLOAT_BYTES));
      await table.commit([[key, undefined]]);
    }
    await table.commit([[key, withFloat(Number.NaN, mergedIdentity(target, plan, ids))]]);
  };
  return { file: plan.file, id: plan.id, counters: plan.counters, fill };
}

/** Returns the initial state of a Raft group, which is the same in every process. @throws (rejects) as `openBackup` */
export async function groupRestore<Command>(
  target: Target,
  machine: StateMachine<EntityData, Command, never, unknown, unknown>,
): Promise<RestorePlan | undefined> {
  const backups = await backupsOf(target);
  if (!(backups instanceof Map)) return backups?.plan(STATE);
  const plan: RestorePlan = combinedPlan(backups.values(), async () => {
    const ids: Record<string, string> = {};
    let merged = new EntityTables().data;
    let snapshot: Uint8Array | undefined;
    for (const [namespace, backup] of backups) {
      const rewritten = await rewriteSnapshot(target.host, machine, await backup.read(STATE), (data) => {
        ids[namespace] = idIn(data.types.get(IDENTITY.type)?.get(IDENTITY.key)?.record);
        mergeInto(data, merged);
        const row = { shard: 0, record: mergedIdentity(target, plan, ids), dueAt: undefined };
        data.types.set(IDENTITY.type, new Map([[IDENTITY.key, row]]));
        merged = data;
      });
      snapshot = rewritten.data;
    }
    return snapshot;
  });
  return plan;
}

async function backupsOf({ host, name, storage, subject }: Target): Promise<OpenBackup | Separate | undefined> {
  if (subject.service !== 'durable' || storage === 'memory' || storage.restore === undefined)
    return await openBackup({ host, name }, storage, subject);
  const { durable: _, ...separate } = DEFAULT_NAMES;
  const names = [storage.restore].flat().length > 1 ? separate : { ...separate, durable: name };
  const backups = await openBackups(host.disk, storage.restore, subject.definition, names);
  return backups.get('durable') ?? backups;
}

const idIn = (record: Uint8Array | undefined): string => (record === undefined ? '' : decodeIdentity(record).id);

const renamed = ({ name }: Target, record: Uint8Array): Uint8Array =>
  encodeIdentity({ ...decodeIdentity(record), name });

const mergedIdentity = ({ name }: Target, plan: RestorePlan, merged: Record<string, string>): Uint8Array =>
  encodeIdentity({ id: plan.id.slice(0, ID_LENGTH), kind: 'durable', name, merged });

/** Every store numbers its collections from 1, so `offset` moves them past those that the table already has. */
function mergedRow(table: Table, row: TableChange, offset: number): TableChange {
  const [key, value] = [Buffer.from(row[0]), Buffer.from(row[1] as Uint8Array)];
  const moved = (bytes: Buffer): Buffer => numbered(bytes[0] as number, numberOf(bytes) + offset, afterNumber(bytes));
  switch (key[0]) {
    case Tag.Epoch:
      return [key, withFloat(Math.max(value.readDoubleBE(), Buffer.from(table.get(key) ?? value).readDoubleBE()))];
    case Tag.Collections:
      return [key, moved(value)];
    case Tag.Collection:
      return [key, numbered(0, numberOf(value, 0) + offset).subarray(1)];
    case Tag.Item:
    case Tag.Dropped:
      return [moved(key), value];
    default:
      return row;
  }
}

function mergeInto({ epochs, types, collections }: EntityData, other: EntityData): void {
  for (const [shard, epoch] of other.epochs.entries()) epochs[shard] = Math.max(epochs[shard] as number, epoch);
  for (const [type, rows] of other.types) types.set(type, rows);
  for (const [entity, items] of other.collections) collections.set(entity, items);
}
