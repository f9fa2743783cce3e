/** `ctx.items`: one handler's view of its entity's collection. */

import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import { mustBeBoolean, mustBeInteger } from '@troupe/service-kit';
import { ITEM_KEY_LENGTH_MAX, itemSize } from '../store/entity-store.ts';
import type { Bounds, Collection, ItemChanges } from './collection.ts';
import { decodeValue, encodeValue, type RefResolver, tooLarge } from './values.ts';

/** Selects items for `ctx.items.range`. The bounds can be combined, and mean the same in both directions. */
export interface RangeOptions {
  /** Only this key and greater ones. */
  readonly from?: string | undefined;
  /** Only greater keys. Pass the last key of a page to get the next one. */
  readonly after?: string | undefined;
  /** Only smaller keys. With `reverse`, pass the last key of a page to get the next one. */
  readonly before?: string | undefined;
  /** Only keys that start with this string. */
  readonly prefix?: string | undefined;
  /** Whether to start with the greatest key. @default false */
  readonly reverse?: boolean | undefined;
  /** The most items, from 1 to 1,000. @default 1000 */
  readonly limit?: number | undefined;
}

/**
 * An entity's ordered key-value collection. Items are loaded on demand, and their changes are saved or discarded together
 * with the state. Keys are strings of up to 512 characters, ordered as `<` orders them.
 */
export interface EntityItems {
  /** Resolves with a copy of an item's value, or undefined if there is none. */
  get<V = unknown>(key: string): Promise<V | undefined>;
  /**
   * Stores a copy of a value of up to 1 MiB. One handler can write up to 2 MiB.
   *
   * @throws TROUPE_ENTITY_READ_ONLY, TROUPE_ENTITY_TOO_LARGE, TROUPE_VALUE_REFUSED
   */
  put(key: string, value: unknown): void;
  /** Deletes an item, if it exists. @throws TROUPE_ENTITY_READ_ONLY, TROUPE_ENTITY_TOO_LARGE */
  delete(key: string): void;
  /**
   * Resolves with a page of items in the order of their keys. A page also ends after 4 MiB, so read until a page is empty.
   *
   * @example
   * ```ts
   * const latest = await ctx.items.range({ prefix: 'message/', reverse: true, limit: 20 });
   * ```
   */
  range<V = unknown>(options?: RangeOptions): Promise<[key: string, value: V][]>;
}

/** Keys that start with this code unit, which is not a character, belong to Troupe. */
export const RESERVED = '\uffff';
const RANGE_ITEMS_MAX = 1_000;
export const WRITE_BYTES_MAX = 2 ** 21;
/** For the results of workflows. With the changes that wait for a save, it stays below the 8 MiB that a store accepts. */
export const LARGE_WRITE_BYTES_MAX = 13 * 2 ** 19;

export class ItemsView implements EntityItems {
  /** The handler's writes, which reach the collection if it succeeds. */
  readonly changes: ItemChanges = new Map();
  readonly #collection: Collection;
  readonly #refs: RefResolver;
  readonly #isSavedOnly: boolean;
  readonly #mustBeWritable: (action: 'put' | 'delete') => void;
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(
    collection: Collection,
    refs: RefResolver,
    isSavedOnly: boolean,
    mustBeWritable: (action: 'put' | 'delete') => void,
    bytesMax: number = WRITE_BYTES_MAX,
  ) {
    this.#bytesMax = bytesMax;
    this.#collection = collection;
    this.#refs = refs;
    this.#isSavedOnly = isSavedOnly;
    this.#mustBeWritable = mustBeWritable;
  }

  async get<V>(key: string): Promise<V | undefined> {
    mustBeKey('the key of an item', key);
    const bytes = this.changes.has(key) ? this.changes.get(key) : await this.#collection.get(key, this.#isSavedOnly);
    return bytes && (decodeValue(bytes, this.#refs) as V);
  }

  put(key: string, value: unknown): void {
    this.#mustBeWritable('put');
    this.#write(key, encodeValue('item', value));
  }

  delete(key: string): void {
    this.#mustBeWritable('delete');
    this.#write(key, undefined);
  }

  async range<V>(options: RangeOptions = {}): Promise<[key: string, value: V][]> {
    const bounds = boundsOf(options);
    const items = bounds === undefined ? [] : await this.#collection.range(bounds, this.#isSavedOnly, this.changes);
    return items.map(([key, bytes]) => [key, decodeValue(bytes, this.#refs) as V]);
  }

  #write(key: string, value: Uint8Array | undefined): void {
    mustBeKey('the key of an item', key);
    const replaced = this.changes.has(key) ? itemSize(key, this.changes.get(key)) : 0;
    const bytes = this.#bytes + itemSize(key, value) - replaced;
    if (bytes > this.#bytesMax) throw tooLarge('the items that one handler writes to the collection', this.#bytesMax);
    this.#bytes = bytes;
    this.changes.set(key, value);
  }
}

/** Returns undefined if no key can match. */
function boundsOf(options: RangeOptions): Bounds | undefined {
  mustHaveOnly('a range', options, ['from', 'after', 'before', 'prefix', 'reverse', 'limit']);
  const { from = '', after, before, prefix = '', reverse = false, limit = RANGE_ITEMS_MAX } = options;
  for (const [name, key] of Object.entries({ from, after, before, prefix }))
    if (key !== undefined) mustBeKey(name, key);
  mustBeBoolean('reverse', reverse);
  mustBeInteger('limit', limit, 1, RANGE_ITEMS_MAX);
  const start = [from, prefix, after === undefined ? '' : `${after}\0`].sort()[2] as string;
  const end = [before ?? RESERVED, endOfPrefix(prefix)].sort()[0] as string;
  return start < end ? { start, end, reverse, limit } : undefined;
}

/** Returns the smallest string that is greater than all keys with this prefix. */
function endOfPrefix(prefix: string): string {
  const stem = prefix.replace(/\uffff+$/, '');
  return stem === '' ? RESERVED : stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
}

function mustBeKey(what: string, key: unknown): void {
  if (typeof key !== 'string' || key.length > ITEM_KEY_LENGTH_MAX || key.startsWith(RESERVED))
    throw optionInvalid(
      what,
      `a string of at most ${ITEM_KEY_LENGTH_MAX} characters that does not start with U+FFFF`,
      key,
    );
}
