/** The reference implementation of `EntityStore`. */
import type { DueEntity, EntityChange, EntityId, EntityItemRange } from '@troupe/entity';
import { shardOfRecord } from '@troupe/entity/internal';
import { sortedEntries } from '../model/run.ts';

interface Row extends EntityId {
  readonly record: string;
  readonly dueAt: number | undefined;
  readonly items: ReadonlyMap<string, string>;
}

/** Stores return different kinds of byte arrays, so values are compared as text. */
export const textOf = (bytes: Uint8Array | undefined): string | undefined => bytes && Buffer.from(bytes).toString();

export const entriesOf = (entries: readonly (readonly [string, Uint8Array])[]): unknown[] =>
  entries.map(([key, value]) => [key, textOf(value)]);

export class ReferenceStore {
  readonly rows: Map<string, Row>;
  /** The latest epoch of each shard that has been claimed. */
  readonly epochs: Map<number, number> = new Map();

  /** Copies and merges the sources. */
  constructor(sources: readonly ReferenceStore[] = []) {
    this.rows = new Map(sources.flatMap(({ rows }) => [...rows]));
    for (const [shard, epoch] of sources.flatMap(({ epochs }) => [...epochs]))
      this.epochs.set(shard, Math.max(epoch, this.epochs.get(shard) ?? 0));
  }

  get itemCount(): number {
    return this.rows.values().reduce((sum, { items }) => sum + items.size, 0);
  }

  get types(): string[] {
    return [...new Set(this.rows.values().map(({ type }) => type))].sort();
  }

  row({ type, key }: EntityId): Row | undefined {
    return this.rows.get(`${type}/${key}`);
  }

  save(changes: readonly EntityChange[], checksVersions: boolean): number[] {
    return changes.flatMap((change, index) => {
      const [expected, record = ''] = [textOf(change.expected), this.row(change)?.record];
      const isExpected = expected === undefined || (expected === '' ? record === '' : record.endsWith(expected));
      if (change.epoch !== this.epochs.get(change.shard) || (checksVersions && !isExpected)) return [index];
      this.write(change);
      return [];
    });
  }

  write(change: Omit<EntityChange, 'shard' | 'epoch'>): void {
    const { type, key, dueAt } = change;
    const record = textOf(change.record);
    const items = new Map(change.clearItems ? [] : this.row(change)?.items);
    for (const [item, value] of change.items ?? [])
      if (value === undefined) items.delete(item);
      else items.set(item, textOf(value) as string);
    if (record === undefined) this.rows.delete(`${type}/${key}`);
    else this.rows.set(`${type}/${key}`, { type, key, record, dueAt, items });
  }

  keys(type: string, prefix: string, after?: string): string[] {
    const keys = [...this.rows.values()].filter((row) => row.type === type).map(({ key }) => key);
    return keys.filter((key) => key.startsWith(prefix) && (after === undefined || key > after)).sort();
  }

  due(shards: readonly number[], until: number): DueEntity[] {
    return [...this.rows.values()]
      .flatMap(({ type, key, dueAt }) => (dueAt === undefined ? [] : { type, key, dueAt }))
      .filter((each) => each.dueAt <= until && shards.includes(shardOfRecord(each)))
      .sort((a, b) => a.dueAt - b.dueAt);
  }

  items(id: EntityId): [string, string][] {
    return sortedEntries(this.row(id)?.items ?? new Map());
  }

  page(range: EntityItemRange): [string, string][] {
    const { start = '', end, reverse, limit, bytes } = range;
    const items = this.items(range).filter(([key]) => key >= start && (end === undefined || key < end));
    let total = 0;
    return (reverse ? items.reverse() : items)
      .slice(0, limit)
      .filter(([, { length }]) => (total += length) - length < bytes);
  }
}
