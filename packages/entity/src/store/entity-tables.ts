/** The contents of an entity store in memory. The memory store holds one, and the Raft store replicates one. */

import { type DueEntity, type EntityChange, type EntityId, SHARDS } from './entity-store.ts';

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
}

export class EntityTables {
  readonly data: EntityData;
  /** The entities that have a reminder. */
  private readonly reminded = new Map<Row, DueEntity>();
  /** The sorted keys of each type, cached until a key is added or removed. */
  private readonly sorted = new Map<string, readonly string[]>();

  constructor(data: EntityData = { epochs: new Array(SHARDS).fill(0), types: new Map() }) {
    this.data = data;
    for (const [type, rows] of data.types) for (const [key, row] of rows) this.index({ type, key }, row);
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

  save(changes: readonly EntityChange[]): number[] {
    const fenced: number[] = [];
    for (const [index, change] of changes.entries())
      if (change.epoch === this.data.epochs[change.shard]) this.write(change);
      else fenced.push(index);
    return fenced;
  }

  due(shards: readonly number[], until: number, limit: number): DueEntity[] {
    const wanted = new Set(shards);
    const due: DueEntity[] = [];
    for (const [{ shard }, entity] of this.reminded) if (entity.dueAt <= until && wanted.has(shard)) due.push(entity);
    return due.sort((a, b) => a.dueAt - b.dueAt).slice(0, limit);
  }

  keys(type: string, after: string | undefined, limit: number): string[] {
    const rows = this.data.types.get(type);
    if (rows === undefined) return [];
    const keys = this.sorted.get(type) ?? [...rows.keys()].sort();
    this.sorted.set(type, keys);
    let start = 0;
    for (let end = keys.length; after !== undefined && start < end; ) {
      const middle = (start + end) >>> 1;
      if ((keys[middle] as string) <= after) start = middle + 1;
      else end = middle;
    }
    return keys.slice(start, start + limit);
  }

  private write({ type, key, shard, record, dueAt }: EntityChange): void {
    const { types } = this.data;
    const rows = types.get(type) ?? new Map<string, Row>();
    types.set(type, rows);
    const old = rows.get(key);
    if (old !== undefined) this.reminded.delete(old);
    if ((old === undefined) !== (record === undefined)) this.sorted.delete(type);
    if (record === undefined) return void rows.delete(key);
    // Copy the record, because it may be a view of a much larger buffer.
    const row = { shard, record: new Uint8Array(record), dueAt };
    rows.set(key, row);
    this.index({ type, key }, row);
  }

  private index({ type, key }: EntityId, row: Row): void {
    if (row.dueAt !== undefined) this.reminded.set(row, { type, key, dueAt: row.dueAt });
  }
}
