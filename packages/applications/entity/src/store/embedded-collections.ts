/**
 * The collections of the embedded store. Items are stored under the number of their collection, which is never reused.
 * Clearing a collection therefore only drops its number, and later commits delete its items a few at a time.
 */

import { threshold } from '@troupe/protocol/internal';
import type { DiskTable, Table, TableChange } from '@troupe/storage';
import { afterNumber, entityKey, itemKey, nextKey, numbered, numberOf, Tag } from './embedded-rows.ts';
import { clearsItems, type EntityChange, type Item, type ItemId, type ItemRange, pageOf } from './entity-store.ts';
import { otherFormat } from './errors.ts';
import { textOf } from './text-bytes.ts';

const FORMAT = 1;
const HEADER = Buffer.from([Tag.Collections]);
/** The most rows that one commit deletes for dropped collections, and the most keys that a range reads in one step. */
const SWEEP_ROWS = threshold('entity.embedded-collections.sweepRows', 1_024, [2, 4]);
const SCAN_ROWS = threshold('entity.embedded-collections.scanRows', 256, [1, 2, 5]);

/** @throws TROUPE_ENTITY_STORE_VERSION */
export function checkCollections(table: DiskTable, directory: string): void {
  const format = table.get(HEADER)?.[0] ?? FORMAT;
  if (format !== FORMAT) throw otherFormat(`The index of collections in ${directory}`, format, FORMAT);
}

export const hasDropped = (table: Table): boolean => dropped(table, 1).length > 0;

export function loadItem(table: Table, id: ItemId): Buffer | undefined {
  const number = storedNumber(table, entityKey(id));
  return number === undefined ? undefined : table.get(itemKey(number, id.item));
}

export function listItems(table: Table, range: ItemRange): Item[] {
  const number = storedNumber(table, entityKey(range));
  return number === undefined ? [] : pageOf(itemsOf(table, number, range), range);
}

/** Reads each value only when it is needed, because a page may end after a few large ones. */
function* itemsOf(table: Table, number: number, { start = '', end, reverse, limit }: ItemRange): Generator<Item, void> {
  const step = Math.min(limit, SCAN_ROWS.value);
  let low = itemKey(number, start);
  let high = end === undefined ? numbered(Tag.Item, number + 1) : itemKey(number, end);
  for (;;) {
    const keys = table.keys(low, high, step, reverse);
    for (const key of keys) yield [textOf(afterNumber(key)), table.get(key) as Buffer];
    if (keys.length < step) return;
    if (reverse) high = keys.at(-1) as Buffer;
    else low = nextKey(keys.at(-1) as Buffer);
  }
}

/** Adds the rows of collections to one commit. */
export class CollectionWriter {
  /** Whether this commit drops a collection. */
  hasDropped = false;
  private readonly table: Table;
  private readonly rows: TableChange[];
  /** The numbers that this commit or a recent one has written or read, by entity. */
  private readonly numbers: Map<string, number | undefined>;
  private latest: number | undefined = undefined;

  constructor(table: Table, rows: TableChange[], numbers: Map<string, number | undefined>) {
    this.numbers = numbers;
    this.table = table;
    this.rows = rows;
  }

  /** @param entity The result of `entityKey`. @param name The same as text. */
  write(entity: Buffer, name: string, change: EntityChange): void {
    const clears = clearsItems(change);
    const items = change.record === undefined ? [] : (change.items ?? []);
    if (!clears && items.length === 0) return;
    const { rows, numbers } = this;
    const before = numbers.has(name) ? numbers.get(name) : storedNumber(this.table, entity);
    let number = clears ? undefined : before;
    if (clears && before !== undefined) {
      rows.push([numbered(Tag.Dropped, before), Buffer.alloc(0)]);
      this.hasDropped = true;
    }
    for (const [key, value] of items) rows.push([itemKey((number ??= this.nextNumber()), key), value]);
    numbers.set(name, number);
    if (number === before) return;
    rows.push([collectionKey(entity), number === undefined ? undefined : numbered(0, number).subarray(1)]);
  }

  /** Deletes some items of dropped collections. @returns whether there was anything to delete */
  sweep(): boolean {
    const marks = dropped(this.table, SWEEP_ROWS.value / 2);
    let left = SWEEP_ROWS.value;
    for (const mark of marks) {
      const number = numberOf(mark);
      const keys = this.table.keys(numbered(Tag.Item, number), numbered(Tag.Item, number + 1), left);
      if (keys.length < left) keys.push(mark);
      for (const key of keys) this.rows.push([key, undefined]);
      left -= keys.length;
      if (left === 0) break;
    }
    return marks.length > 0;
  }

  private nextNumber(): number {
    const header = this.latest === undefined ? this.table.get(HEADER) : undefined;
    this.latest = (this.latest ?? (header === undefined ? 0 : numberOf(header))) + 1;
    this.rows.push([HEADER, numbered(FORMAT, this.latest)]);
    return this.latest;
  }
}

const dropped = (table: Table, limit: number): Buffer[] =>
  table.keys(Buffer.from([Tag.Dropped]), Buffer.from([Tag.Dropped + 1]), limit);

function collectionKey(entity: Buffer): Buffer {
  const key = Buffer.from(entity);
  key[0] = Tag.Collection;
  return key;
}

export function storedNumber(table: Table, entity: Buffer): number | undefined {
  const value = table.get(collectionKey(entity));
  return value && numberOf(value, 0);
}
