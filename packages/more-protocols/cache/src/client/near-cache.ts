/**
 * A client's own copies of recently read entries. A copy's lifetime counts from the start of its read, so it is never
 * served later than `ttl` after a write that replaced it, however long the read took.
 */
import { LRUCache } from 'lru-cache';
import type { Found } from '../messages.ts';
import type { CacheSettings } from '../settings.ts';

export class NearCache {
  readonly #entries: LRUCache<string, { readonly found: Found; readonly expiresAt: number }>;
  readonly #ttl: number;
  /** The latest read in flight for each key. An invalidation removes it, because its result may be older. */
  readonly #reads = new Map<string, Promise<unknown>>();

  constructor({ maxEntries, ttl }: NonNullable<CacheSettings['near']>) {
    this.#entries = new LRUCache({ max: maxEntries });
    this.#ttl = ttl;
  }

  get(key: string, now: number): Found | undefined {
    const copy = this.#entries.get(key);
    return copy !== undefined && copy.expiresAt > now ? copy.found : undefined;
  }

  /** Keeps the result of a read that started at `now`, unless the key is invalidated before the result arrives. */
  async fill(key: string, now: number, read: Promise<Found | null>): Promise<Found | null> {
    this.#reads.set(key, read);
    try {
      const found = await read;
      if (found !== null && this.#reads.get(key) === read)
        this.#entries.set(key, { found, expiresAt: now + Math.min(found.ttl, this.#ttl) });
      return found;
    } finally {
      if (this.#reads.get(key) === read) this.#reads.delete(key);
    }
  }

  invalidate(key: string): void {
    this.#entries.delete(key);
    this.#reads.delete(key);
  }

  clear(): void {
    this.#entries.clear();
    this.#reads.clear();
  }
}
