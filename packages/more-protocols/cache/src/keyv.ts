/** A storage adapter for Keyv, and for libraries on top of it such as cache-manager. It does not import Keyv. */
import { optionInvalid } from '@troupe/actors';
import { CacheHandle } from './handle.ts';

/** The adapter that {@link keyvStore} returns. Give each Keyv instance its own. */
export class KeyvStore {
  /** Keyv sets this. `clear` removes only the keys of this namespace. */
  namespace: string | undefined = undefined;
  /** Keyv reads this to recognize its own adapters. */
  readonly opts: { readonly dialect: string; readonly url: string } = { dialect: 'troupe', url: '' };
  readonly #cache: CacheHandle;
  #isKeyv6 = false;

  /** @internal Use `keyvStore`. */
  constructor(cache: CacheHandle) {
    this.#cache = cache;
  }

  /** @internal Keyv does not pass its version to an adapter, but only Keyv 6 reads this property. */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    return undefined;
  }

  /** Returns the value as Keyv serialized it. */
  get<T>(key: string): Promise<T | undefined> {
    return this.#cache.get(this.#prefix + key) as Promise<T | undefined>;
  }

  /** Returns the values in the order of the keys. */
  getMany<T>(keys: string[]): Promise<(T | undefined)[]> {
    return this.#cache.getMany(keys.map((key) => this.#prefix + key)) as Promise<(T | undefined)[]>;
  }

  /** Without `ttl`, the cache's own applies. A negative `ttl` removes the key. */
  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    if (ttl !== undefined && ttl < 0) await this.#cache.delete(this.#prefix + key);
    else await this.#cache.set(this.#prefix + key, value, ttl ? { ttl } : {});
    return true;
  }

  /** Resolves with `true` for each entry. Keyv 6 leaves namespaces to an adapter only if it has this and `deleteMany`. */
  // biome-ignore lint/suspicious/noExplicitAny: Keyv 5 declares the result as void, but returns it to its caller
  setMany(entries: { key: string; value: unknown; ttl?: number }[]): Promise<any> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  /** Returns whether the key has a value. */
  has(key: string): Promise<boolean> {
    return this.#cache.has(this.#prefix + key);
  }

  /** Returns whether each key has a value. */
  hasMany(keys: string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  /** Removes a key, and returns whether it had a value. */
  async delete(key: string): Promise<boolean> {
    const [existed] = await Promise.all([this.has(key), this.#cache.delete(this.#prefix + key)]);
    return existed;
  }

  /** Removes the keys, and returns whether all of them had a value. Keyv 6 gets an array with one answer for each key. */
  async deleteMany(keys: string[]): Promise<boolean> {
    const existed = await Promise.all(keys.map((key) => this.delete(key)));
    return this.#isKeyv6 ? (existed as never) : existed.every(Boolean);
  }

  /** Removes all keys of the namespace. */
  async clear(): Promise<void> {
    await this.#cache.invalidateAll(`${this.#prefix}*`);
  }

  /** Keyv listens for connection errors. There are none, because every error rejects its own call. */
  on(): this {
    return this;
  }

  /** No prefix starts with another, or contains a wildcard. */
  get #prefix(): string {
    return `keyv:${(this.namespace ?? '').replace(/[%:*]/g, (character) => `%${character.charCodeAt(0).toString(16)}`)}:`;
  }
}

/**
 * Returns a Keyv storage adapter for a cache. Disconnecting Keyv leaves the handle open.
 *
 * The adapter's keys start with `keyv:`. It has no `iterator`.
 *
 * @throws TROUPE_OPTION_INVALID
 * @example
 * const keyv = new Keyv({ store: keyvStore(cache) });
 */
export function keyvStore<V>(cache: CacheHandle<V>): KeyvStore {
  if (!(cache instanceof CacheHandle)) throw optionInvalid('the cache', 'a handle from start or attach', cache);
  return new KeyvStore(cache as CacheHandle);
}
