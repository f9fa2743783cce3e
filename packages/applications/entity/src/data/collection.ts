/**
 * An entity's collection: the items in the store, overlaid with the changes that are not saved yet.
 *
 * The unsaved changes are a chain of layers, one for each save. A read remembers the oldest unsaved layer when it starts,
 * and applies the chain from there when the store has answered. It is therefore right whether or not the store's answer
 * includes the saves that commit in the meantime.
 */

import { assert } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type Item, type ItemChange, type ItemRange, itemSize, pageOf } from '../store/entity-store.ts';

/** A range ends after about this many bytes. */
export const RANGE_BYTES = 2 ** 22;
/** The most items in one request to the store. */
const FETCH_MAX = threshold('entity.collection.fetchMax', 4_096, [1, 2, 5]);

export type Bounds = Pick<ItemRange, 'start' | 'end' | 'reverse' | 'limit'>;
export type ItemChanges = Map<string, Uint8Array | undefined>;

/** The items of one entity in the store. */
export interface StoredItems {
  get(key: string): Promise<Uint8Array | undefined>;
  list(range: Omit<ItemRange, 'type' | 'key'>): Promise<readonly Item[]>;
}

interface Layer {
  readonly changes: ItemChanges;
  isCleared: boolean;
  next: Layer | undefined;
}

const newLayer = (): Layer => ({ changes: new Map(), isCleared: false, next: undefined });

export class Collection {
  /** Whether the collection may have items. */
  hasItems: boolean;
  /** The size of the changes that no save has taken yet. */
  unsavedBytes = 0;
  private readonly stored: StoredItems;
  /** Whether the store has to be asked. Unlike `hasItems`, it stays set after `clear`. */
  private isStored: boolean;
  private newest = newLayer();
  private oldest = this.newest;

  constructor(stored: StoredItems, hasItems: boolean) {
    this.stored = stored;
    this.hasItems = this.isStored = hasItems;
  }

  write(key: string, value: Uint8Array | undefined): void {
    this.newest.changes.set(key, value);
    this.unsavedBytes += itemSize(key, value);
    if (value !== undefined) this.hasItems = true;
  }

  /** Makes reads ask the store, to which others may have added items. */
  expectItems(): void {
    this.hasItems = this.isStored = true;
  }

  clear(): void {
    if (!this.hasItems) return;
    this.newest.changes.clear();
    this.newest.isCleared = true;
    this.hasItems = false;
  }

  /** Returns the changes for a save. Only one save is in flight, and `onSaved` follows it. */
  take(): { readonly clearItems: boolean; readonly items: readonly ItemChange[] } | undefined {
    assert(this.oldest === this.newest, 'at most one save of a collection in flight');
    const { changes, isCleared } = this.newest;
    if (changes.size === 0 && !isCleared) return undefined;
    this.newest = this.newest.next = newLayer();
    this.unsavedBytes = 0;
    this.isStored ||= this.hasItems;
    return { clearItems: isCleared, items: [...changes] };
  }

  onSaved(): void {
    this.oldest = this.newest;
  }

  async get(key: string, isSavedOnly: boolean): Promise<Uint8Array | undefined> {
    const first = isSavedOnly ? undefined : this.oldest;
    const decides = (layer: Layer): boolean => layer.isCleared || layer.changes.has(key);
    const stored = this.isStored && !chainFrom(first).some(decides) ? await this.stored.get(key) : undefined;
    const layer = chainFrom(first).findLast(decides);
    return layer === undefined ? stored : layer.changes.get(key);
  }

  /** @param own The changes of the calling handler. */
  async range(bounds: Bounds, isSavedOnly: boolean, own?: ItemChanges): Promise<readonly Item[]> {
    const first = isSavedOnly ? undefined : this.oldest;
    const last: Layer[] = own === undefined ? [] : [{ ...newLayer(), changes: new Map(own) }];
    const { reverse = false, limit } = bounds;
    const stored: Item[] = [];
    /** The part of the range that has not been fetched. */
    let rest = this.isStored ? bounds : undefined;
    for (;;) {
      if (rest !== undefined) {
        const unsaved = [...chainFrom(first), ...last].reduce((sum, { changes }) => sum + changes.size, 0);
        const wanted = Math.min(limit + unsaved, FETCH_MAX.value);
        const page = await this.stored.list({ ...rest, limit: wanted, bytes: RANGE_BYTES });
        stored.push(...page);
        const key = isFull(page, wanted) ? page.at(-1)?.[0] : undefined;
        rest = key === undefined ? undefined : beyond(rest, key);
      }
      const layers = [...chainFrom(first), ...last];
      if (layers.some(({ isCleared }) => isCleared)) rest = undefined;
      const known = [...overlay(stored, layers, bounds)].filter(([key]) => rest === undefined || !contains(rest, key));
      known.sort(([a], [b]) => (a < b === reverse ? 1 : -1));
      const page = pageOf(known, { limit, bytes: RANGE_BYTES });
      if (rest === undefined || isFull(page, limit)) return page;
    }
  }
}

function chainFrom(first: Layer | undefined): Layer[] {
  const layers: Layer[] = [];
  for (let layer = first; layer !== undefined; layer = layer.next) layers.push(layer);
  return layers;
}

/** Applies the changes within `bounds` to the stored items. */
function overlay(stored: readonly Item[], layers: readonly Layer[], bounds: Bounds): Map<string, Uint8Array> {
  const merged = new Map(stored);
  for (const { changes, isCleared } of layers) {
    if (isCleared) merged.clear();
    for (const [key, value] of changes)
      if (value === undefined) merged.delete(key);
      else if (contains(bounds, key)) merged.set(key, value);
  }
  return merged;
}

/** Returns the part of a range that is read after `key`. */
const beyond = (bounds: Bounds, key: string): Bounds =>
  bounds.reverse ? { ...bounds, end: key } : { ...bounds, start: `${key}\0` };

const contains = ({ start, end }: Bounds, key: string): boolean =>
  (start === undefined || key >= start) && (end === undefined || key < end);

const isFull = (page: readonly Item[], limit: number): boolean =>
  page.length >= limit || page.reduce((sum, [, value]) => sum + value.length, 0) >= RANGE_BYTES;
