/** The contents of an entity store in memory. The memory store holds one, and the Raft store replicates one. */

import { DueIndex } from './due-index.ts';
import {
  clearsItems,
  type DueEntity,
  type EntityChange,
  type EntityId,
  type Item,
  type ItemId,
  type ItemRange,
  pageOf,
  SHARDS,
} from './entity-store.ts';
import { entriesBetween, setOrdered } from './ordered-map.ts';

export interface Row {
  readonly shard: number;
  readonly record: Uint8Array;
  readonly dueAt: number | undefined;
}

/** The plain data of `EntityTables`. */
export interface EntityData {
  /** The latest epoch of each shard. */
  readonly epochs: number[];
  /** The rows, by type and then by key. */
  readonly types: Map<string, Map<string, Row>>;
  /** The collections that are not empty, by `type/key`. */
  readonly collections: Map<string, Map<string, Uint8Array>>;
}

/** Applies a store's operations to its data in memory. */
export class EntityTables {
  readonly data: EntityData;
  /** The approximate size of the data. */
  bytes = 0;
  private readonly collectionBytes = new Map<string, number>();
  private readonly reminded = new DueIndex();

  constructor(data: EntityData = { epochs: new Array(SHARDS).fill(0), types: new Map(), collections: new Map() }) {
    this.data = data;
    for (const rows of data.types.values()) for (const [key, { record }] of rows) this.bytes += sizeOf(key, record);
    for (const [name, items] of data.collections)
      this.resize(
        name,
        items.entries().reduce((sum, item) => sum + sizeOf(...item), 0),
      );
    for (const [type, rows] of data.types)
      for (const [key, { shard, dueAt }] of rows)
        if (dueAt !== undefined) this.reminded.add(shard, { type, key, dueAt });
  }

  claim(shards: readonly number[]): number[] {
    const { epochs } = this.data;
    return shards.map((shard) => (epochs[shard] = (epochs[shard] ?? 0) + 1));
  }

  epochs(shards: readonly number[]): number[] {
    return shards.map((shard) => this.data.epochs[shard] ?? 0);
  }

  load(ids: readonly EntityId[]): (Uint8Array | undefined)[] {
    return ids.map(({ type, key }) => this.data.types.get(type)?.get(key)?.record);
  }

  /** @param checksVersions False for replicas, whose stored logs must replay as they were first applied. */
  save(changes: readonly EntityChange[], checksVersions = false): number[] {
    const fenced: number[] = [];
    for (const [index, change] of changes.entries())
      if (change.epoch === this.data.epochs[change.shard] && (!checksVersions || this.isExpected(change)))
        this.write(change);
      else fenced.push(index);
    return fenced;
  }

  due(shards: readonly number[], until: number, limit: number): DueEntity[] {
    return this.reminded.due(shards, until, limit);
  }

  keys(type: string, after: string | undefined, limit: number): string[] {
    const rows = entriesBetween(this.data.types.get(type), after === undefined ? '' : `${after}\0`);
    return Array.from(rows.take(limit), ([key]) => key);
  }

  loadItems(ids: readonly ItemId[]): (Uint8Array | undefined)[] {
    return ids.map((id) => this.data.collections.get(nameOf(id))?.get(id.item));
  }

  listItems(range: ItemRange): Item[] {
    const items = this.data.collections.get(nameOf(range));
    return pageOf(entriesBetween(items, range.start, range.end, range.reverse), range);
  }

  private isExpected({ type, key, expected }: EntityChange): boolean {
    if (expected === undefined) return true;
    const record = this.data.types.get(type)?.get(key)?.record;
    if (record === undefined || expected.length === 0) return (record?.length ?? 0) === expected.length;
    return expected.every((byte, index) => byte === record[record.length - expected.length + index]);
  }

  private write(change: EntityChange): void {
    const { type, key, shard, record, dueAt } = change;
    const { types } = this.data;
    const rows = types.get(type) ?? new Map<string, Row>();
    types.set(type, rows);
    const old = rows.get(key);
    this.bytes += sizeOf(key, record) - sizeOf(key, old?.record);
    const newDueAt = record === undefined ? undefined : dueAt;
    if (old?.dueAt !== newDueAt || old?.shard !== shard) {
      if (old?.dueAt !== undefined) this.reminded.delete(old.shard, { type, key, dueAt: old.dueAt });
      if (newDueAt !== undefined) this.reminded.add(shard, { type, key, dueAt: newDueAt });
    }
    // Copy the record, because it may be a view of a much larger buffer.
    setOrdered(rows, key, record && { shard, record: new Uint8Array(record), dueAt });
    if (clearsItems(change) && this.data.collections.delete(nameOf(change))) this.resize(nameOf(change), 0);
    if (record !== undefined && change.items?.length) this.writeItems(change);
  }

  private writeItems(change: EntityChange): void {
    const { collections } = this.data;
    const name = nameOf(change);
    const items = collections.get(name) ?? new Map<string, Uint8Array>();
    let bytes = this.collectionBytes.get(name) ?? 0;
    for (const [key, value] of change.items ?? []) {
      bytes += sizeOf(key, value) - sizeOf(key, items.get(key));
      setOrdered(items, key, value && new Uint8Array(value));
    }
    this.resize(name, bytes);
    if (items.size === 0) collections.delete(name);
    else collections.set(name, items);
  }

  private resize(collection: string, bytes: number): void {
    this.bytes += bytes - (this.collectionBytes.get(collection) ?? 0);
    if (bytes === 0) this.collectionBytes.delete(collection);
    else this.collectionBytes.set(collection, bytes);
  }
}

/** The name of a type has no slash. */
const nameOf = ({ type, key }: EntityId): string => `${type}/${key}`;

const ENTRY_BYTES = 64;
const sizeOf = (key: string, value: Uint8Array | undefined): number =>
  value ? ENTRY_BYTES + key.length + value.length : 0;

/** Lists the data as it is at the first step. Later writes replace rows and values, and never change them in place. */
export function* digestItems({ epochs, types, collections }: EntityData): Generator<unknown, void> {
  const copies = [...types, ...collections].map(([name, map]) => [name, [...map.keys()], [...map.values()]] as const);
  yield epochs;
  for (const [name, keys, values] of copies) for (const [at, key] of keys.entries()) yield [name, key, values[at]];
}
