/**
 * The items of one lane, behind a write-through cache of its ready, active and blocked messages and its ordering keys. A
 * lane that keeps up with its producers then never reads from the store.
 *
 * A cache belongs to one object of the lane's state. The entity replaces that object when a handler fails and when it
 * reloads, so a cache never has a change that was undone.
 */

import type { EntityContext } from '@troupe/entity';
import { threshold } from '@troupe/protocol/internal';
import type { LaneState } from './format.ts';

/** Further items are only in the store. The active messages are cached in addition. */
const ITEMS_MAX = threshold('queue.lane-items.itemsMax', 8_192, [1, 2, 5]);

interface Cache {
  readonly items: Map<string, unknown>;
  /** Whether an item that is not cached does not exist. */
  isComplete: boolean;
}

const caches = new WeakMap<LaneState, Cache>();

export class LaneItems {
  private readonly cache: Cache;
  private readonly ctx: EntityContext;

  constructor(state: LaneState, ctx: EntityContext) {
    this.cache = caches.get(state) ?? { items: new Map(), isComplete: false };
    this.cache.isComplete ||= state.depth === 0;
    this.ctx = ctx;
    caches.set(state, this.cache);
  }

  cached<V>(key: string): V | undefined {
    return this.cache.items.get(key) as V | undefined;
  }

  get<V>(key: string): V | undefined | Promise<V | undefined> {
    return this.cached<V>(key) ?? (this.cache.isComplete ? undefined : this.ctx.items.get<V>(key));
  }

  /** Caches a stored item, even if the cache is full. */
  keep(key: string, value: unknown): void {
    this.cache.items.set(key, value);
  }

  put(key: string, value: unknown): void {
    const { items } = this.cache;
    this.ctx.items.put(key, value);
    if (items.size < ITEMS_MAX.value || items.has(key)) items.set(key, value);
    else this.cache.isComplete = false;
  }

  delete(key: string): void {
    this.ctx.items.delete(key);
    this.cache.items.delete(key);
  }
}
