/**
 * Reads `storage.restore` as the initial rows of a new store. A `durable` store also merges separate stores of entities,
 * queues and workflows. Their types have different prefixes, so no records collide. Each shard gets the highest of its
 * epochs, so that receivers take no new message for a duplicate.
 */

import { STATE } from '@troupe/replication';
import { type ClientHost, createError, type RestorePlan } from '@troupe/service-kit';
import { combinedPlan, type RestoredCounters } from '@troupe/service-kit/internal';
import { afterNumber, entityKey, epochKey, numbered, numberOf, Tag, withFloat } from './embedded-rows.ts';
import { type OpenEntityStore, SHARDS, type StoreIdentity } from './entity-store.ts';
import { otherFormat } from './errors.ts';
import { decodeIdentity, encodeIdentity, ID_LENGTH, IDENTITY } from './identity.ts';
import { DIRECT } from './postgres-intake.ts';
import { snapshotOfRows } from './transfer/raft-rows.ts';
import { mustBeCombinable, openSources, type RestoreTarget, type Source } from './transfer/restore-sources.ts';
import {
  COLLECTIONS_FORMAT,
  collectionsRow,
  idOf,
  type Row,
  type RowPages,
  recordOf,
  recordRows,
  STAGED,
} from './transfer/rows.ts';
import { mustHaveCurrentSources, stampOf } from './transfer/source-stamps.ts';

/** The time between two reports of a restore's progress, in milliseconds. */
const REPORT_PERIOD = 5_000;
const IDENTITY_KEY = entityKey(IDENTITY);
const STAGED_KEYS = entityKey({ type: STAGED, key: '' });

/** The initial data of a store. Its epochs must still be raised with `counters`. */
export interface Restore extends Pick<RestorePlan, 'file' | 'id'> {
  readonly counters: RestoredCounters;
  rows(): RowPages;
  /** Returns the same data for a Raft group. It is equal in every process. */
  groupPlan(): RestorePlan;
  /** Resolves with the open store, or closes it if a source has been used since an earlier start restored it. */
  checked(store: OpenEntityStore): Promise<OpenEntityStore>;
}

/** Returns undefined without the option. @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_BACKUP_…, TROUPE_STORAGE_… */
export async function openRestore(target: RestoreTarget): Promise<Restore | undefined> {
  const sources = await openSources(target);
  if (sources === undefined) return undefined;
  const load = (): Promise<Uint8Array> => snapshotOfRows(target.host, rows());
  const backup = sources.length === 1 && sources[0]?.kind === target.kind ? sources[0].backup : undefined;
  const plan = backup?.plan(backup.has(STATE) ? STATE : load) ?? combinedPlan(sources, load);
  const rows = (): RowPages => reported(target.host, plan.file, combinedRows(target, sources, plan));
  async function checked(store: OpenEntityStore): Promise<OpenEntityStore> {
    try {
      await mustHaveCurrentSources(target.host, store, sources as Source[]);
      return store;
    } catch (error) {
      await store.close();
      throw error;
    }
  }
  return { file: plan.file, id: plan.id, counters: plan.counters, rows, groupPlan: () => plan, checked };
}

async function* reported(host: ClientHost, backup: string, pages: RowPages): RowPages {
  let [rows, bytes, reportedAt] = [0, 0, host.now()];
  for await (const page of pages) {
    yield page;
    rows += page.length;
    for (const [key, value] of page) bytes += key.length + value.length;
    if (host.now() - reportedAt < REPORT_PERIOD) continue;
    reportedAt = host.now();
    host.log.info({ backup, rows, bytes }, 'a restore is in progress');
  }
}

async function* combinedRows(target: RestoreTarget, sources: readonly Source[], plan: RestorePlan): RowPages {
  const merger = new Merger(plan.file, target.directory === undefined);
  const identities = new Map<string, StoreIdentity | undefined>();
  const stamps: string[] = [];
  for (const source of sources) {
    await using contents = await source.open();
    mustBeCombinable(target.kind, source.file, contents.kind, [...identities.keys()], sources.length);
    if ('epochs' in contents) stamps.push(await stampOf(contents));
    merger.beginSource();
    for await (const page of contents.rows()) yield page.flatMap((row) => merger.take(row));
    identities.set(contents.kind, merger.identity);
  }
  const { kind, name } = target;
  const merged = Object.fromEntries(identities.entries().map(([namespace, each]) => [namespace, each?.id ?? '']));
  const kept = identities.has(kind) ? identities.get(kind) : { id: plan.id.slice(0, ID_LENGTH), kind, merged };
  // A store that release 0.2 wrote has no identity, and its messages have the empty id.
  const identity = {
    id: '',
    kind,
    ...kept,
    name,
    ...(merger.hasStaged && { hasStaged: true }),
    ...(stamps.length > 0 && { sources: stamps }),
  };
  yield [...merger.lastRows(), ...recordRows(IDENTITY, 0, encodeIdentity(identity), undefined)];
}

/** Passes the rows of several stores on, and keeps back those that each of them has. */
class Merger {
  identity: StoreIdentity | undefined = undefined;
  hasStaged = false;
  private readonly file: string;
  /** Only PostgreSQL moves staged rows to the items of a queue. */
  private readonly keepsDirect: boolean;
  private readonly epochs: number[] = new Array(SHARDS).fill(0);
  /** Every store numbers its collections from 1, so `offset` moves them past those of the earlier stores. */
  private offset = 0;
  private latest = 0;

  constructor(file: string, keepsDirect: boolean) {
    this.keepsDirect = keepsDirect;
    this.file = file;
  }

  beginSource(): void {
    this.identity = undefined;
    this.offset = this.latest;
  }

  take(row: Row): Row[] {
    const [key, value] = row;
    const { offset, epochs } = this;
    switch (key[0]) {
      case Tag.Epoch:
        epochs[key[1] as number] = Math.max(epochs[key[1] as number] as number, value.readDoubleBE());
        return [];
      case Tag.Entity:
        if (STAGED_KEYS.equals(key.subarray(0, STAGED_KEYS.length))) return [this.takeStaged(row)];
        if (!IDENTITY_KEY.equals(key)) return [row];
        this.identity = decodeIdentity(recordOf(row).record);
        return [];
      case Tag.Due:
        return [row];
      case Tag.Collections:
        if (value[0] !== COLLECTIONS_FORMAT)
          throw otherFormat(`The index of collections in ${this.file}`, value[0], COLLECTIONS_FORMAT);
        this.latest = numberOf(value) + offset;
        return [];
      case Tag.Collection:
        return [[key, numbered(0, numberOf(value, 0) + offset).subarray(1)]];
      case Tag.Item:
      case Tag.Dropped:
        return [offset === 0 ? row : [numbered(key[0], numberOf(key) + offset, afterNumber(key)), value]];
      default: {
        const message = `Cannot restore ${this.file}: it has rows of the unknown kind ${key[0]}. Use the version that wrote it.`;
        throw createError('TROUPE_BACKUP_MISMATCH', message, { file: this.file });
      }
    }
  }

  private takeStaged([key, value]: Row): Row {
    this.hasStaged = true;
    return [this.keepsDirect ? key : entityKey({ type: STAGED, key: idOf(key).key.replace(DIRECT, '') }), value];
  }

  lastRows(): Row[] {
    const epochs = this.epochs.map((epoch, shard): Row => [epochKey(shard), withFloat(epoch)]);
    return this.latest === 0 ? epochs : [...epochs, collectionsRow(this.latest)];
  }
}
