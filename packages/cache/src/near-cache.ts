/** A client's own copies of recently read entries. */
import type { Value } from '@troupe/dht';
import { LRUCache } from 'lru-cache';
import { expiryOf } from './entry.ts';
import type { CacheSettings } from './settings.ts';

export class NearCache {
  readonly #entries: LRUCache<string, { readonly entry: Value; readonly expiresAt: number }>;
  readonly #ttl: number;
  /** The latest read in flight for each key. An invalidation removes it, because its result may be older. */
  readonly #reads = new Map<string, Promise<unknown>>();

  constructor({ maxEntries, ttl }: NonNullable<CacheSettings['near']>) {
    this.#entries = new LRUCache({ max: maxEntries });
    this.#ttl = ttl;
  }

  get(key: string, now: number): Value | undefined {
    const copy = this.#entries.get(key);
    return copy !== undefined && copy.expiresAt > now ? copy.entry : undefined;
  }

  /** Keeps the result of a read that started at `now`, unless the key is invalidated before the result arrives. */
  async fill(key: string, now: number, read: Promise<Value | undefined>): Promise<Value | undefined> {
    this.#reads.set(key, read);
    try {
      const entry = await read;
      if (entry !== undefined && this.#reads.get(key) === read) {
        this.#entries.set(key, { entry, expiresAt: Math.min(expiryOf(entry), now + this.#ttl) });
      }
      return entry;
    } finally {
      if (this.#reads.get(key) === read) this.#reads.delete(key);
    }
  }

  invalidate(key: string): void {
    this.#entries.delete(key);
    this.#reads.delete(key);
  }
}
