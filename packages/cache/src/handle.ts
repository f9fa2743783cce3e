/** The operations of a cache. */
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import { checkOperation, errorOf, type Value } from '@troupe/dht';
import type { Connection } from '@troupe/dht/connection';
import { decodeValue, encodeValue, listKeys } from '@troupe/dht/connection';
import { packEntry, payloadOf, unexpired } from './entry.ts';
import { NearCache } from './near-cache.ts';
import { matcherOf, type Pattern, prefixOf } from './pattern.ts';
import { type CacheSettings, invalidationTopic } from './settings.ts';
import { type CacheStats, type Command, emptyStats } from './shard.ts';
import { SHARD_ASK, type ShardClient } from './shard-client.ts';

/** The options of `set` and `getOrLoad`. */
export interface EntryOptions {
  /** The lifetime of the entry in milliseconds, or Infinity. @default the cache's `ttl` */
  readonly ttl?: number;
}

/** The result of a load. It is not current if the key was written or invalidated during the load. */
interface Loaded {
  readonly entry: Value | undefined;
  readonly isCurrent: boolean;
}

/** While another client loads a key, the pause between requests doubles up to this many milliseconds. */
const POLL_DELAY_MAX = 50;

/**
 * Reads and writes a cache. Every read returns a new copy of the value. Methods reject with the errors of the
 * underlying store, such as TROUPE_DHT_TOO_LARGE, TROUPE_DHT_UNAVAILABLE and TROUPE_DHT_NOT_RUNNING.
 */
export class CacheHandle<V = unknown> {
  readonly #store: Connection;
  readonly #settings: CacheSettings;
  readonly #shards: ShardClient;
  readonly #near: NearCache | undefined;
  readonly #loads = new Map<string, Promise<Loaded>>();

  /** @internal */
  constructor(store: Connection, settings: CacheSettings, shards: ShardClient) {
    this.#store = store;
    this.#settings = settings;
    this.#shards = shards;
    store.onClose(() => shards.reportReads());
    if (settings.near === undefined) return;
    const near = new NearCache(settings.near);
    this.#near = near;
    const invalidate = (keys: readonly string[]): void => {
      for (const key of keys) near.invalidate(key);
    };
    store.onClose(store.host.subscribe(invalidationTopic(settings.name), invalidate));
  }

  /** Returns the value of a key, or `undefined` if it is absent or has expired. */
  async get(key: string): Promise<V | undefined> {
    this.#store.mustBeOpen();
    const near = this.#near;
    const now = this.#store.host.now();
    const copy = near?.get(key, now);
    const entry = copy ?? (await (near?.fill(key, now, this.#read(key)) ?? this.#read(key)));
    this.#shards.recordRead(key, copy !== undefined ? 'near hit' : entry !== undefined ? 'hit' : 'miss');
    return decodeEntry(entry);
  }

  /**
   * Stores a copy of the value, and evicts the least recently used entries if the cache is full.
   *
   * @throws (rejects) TROUPE_VALUE_REFUSED if the value could not be read back equal
   */
  async set(key: string, value: V, options: EntryOptions = {}): Promise<void> {
    await this.#write({ kind: 'set', key, entry: this.#entryOf(key, value, this.#ttlOf(options)) });
  }

  /** Removes a key. A load of the key that is in progress will not be stored. */
  async delete(key: string): Promise<void> {
    const problem = checkOperation(this.#store.client.ring.layout, { kind: 'delete', key });
    if (problem !== undefined) throw errorOf(problem);
    await this.#write({ kind: 'delete', key });
  }

  /**
   * Returns the cached value, or calls `load` and caches its result. Of all concurrent callers on all nodes, one loads
   * and the others wait for its value. A result of `undefined` is not cached.
   *
   * @throws (rejects) the error that `load` throws
   * @example
   * const user = await cache.getOrLoad(`user:${id}`, () => database.findUser(id), { ttl: 60_000 });
   */
  async getOrLoad<L extends V | undefined>(
    key: string,
    load: (key: string) => L | PromiseLike<L>,
    options: EntryOptions = {},
  ): Promise<V | L> {
    if (typeof load !== 'function') throw optionInvalid('the loader', 'a function', load);
    const ttl = this.#ttlOf(options);
    const cached = await this.get(key);
    if (cached !== undefined) return cached;
    for (let running = this.#loads.get(key); running !== undefined; running = this.#loads.get(key)) {
      const { entry, isCurrent } = await running;
      if (isCurrent) return decodeEntry(entry) as L;
    }
    const loading = this.#load(key, load, ttl).finally(() => this.#loads.delete(key));
    this.#loads.set(key, loading);
    return decodeEntry((await loading).entry) as L;
  }

  /**
   * Removes every key that matches. It scans the whole cache, and it is not atomic.
   *
   * @param pattern a string in which `*` matches any text, or a regular expression
   * @returns the number of keys removed
   */
  async invalidateAll(pattern: Pattern): Promise<number> {
    if (typeof pattern !== 'string' && !(pattern instanceof RegExp)) {
      throw optionInvalid('the pattern', "a string such as 'user:*', or a RegExp", pattern);
    }
    this.#store.mustBeOpen();
    await this.#shards.askAll((shard) => shard.ask.revokeLeases(pattern, SHARD_ASK));
    const keys = (await listKeys(this.#store, prefixOf(pattern))).filter(matcherOf(pattern));
    await Promise.all(keys.map((key) => this.#write({ kind: 'delete', key })));
    return keys.length;
  }

  /** Returns the statistics of the whole cache. Other clients report their reads with a short delay. */
  async stats(): Promise<CacheStats> {
    this.#store.mustBeOpen();
    const total = emptyStats();
    for (const stats of await this.#shards.askAll((shard) => shard.ask.stats(undefined, SHARD_ASK))) {
      for (const name of Object.keys(total) as (keyof CacheStats)[]) total[name] += stats[name];
    }
    return total;
  }

  async #read(key: string): Promise<Value | undefined> {
    const result = await this.#store.run({ kind: 'get', key });
    return unexpired(result.kind === 'read' ? result.values[0] : undefined, this.#store.host.now());
  }

  async #write(command: Command): ReturnType<ShardClient['send']> {
    this.#store.mustBeOpen();
    try {
      return await this.#shards.send(command);
    } finally {
      // The published invalidation may arrive after the caller's next read.
      this.#near?.invalidate(command.key);
    }
  }

  async #load(key: string, load: (key: string) => unknown, ttl: number): Promise<Loaded> {
    let answer = await this.#write({ kind: 'lease', key });
    for (let delay = 1; answer.kind === 'busy'; delay = Math.min(2 * delay, POLL_DELAY_MAX)) {
      await this.#store.host.sleep(delay);
      answer = await this.#write({ kind: 'lease', key });
    }
    if (answer.kind !== 'granted')
      return { entry: answer.kind === 'cached' ? answer.entry : undefined, isCurrent: true };
    const { lease } = answer;
    // The caller gets the loaded value even if it cannot be stored.
    const release = (entry: Value | null) => this.#write({ kind: 'loaded', key, lease, entry }).catch(() => undefined);
    try {
      const value = await load(key);
      const entry = value === undefined ? undefined : this.#entryOf(key, value, ttl);
      return { entry, isCurrent: (await release(entry ?? null))?.kind !== 'revoked' };
    } catch (error) {
      await release(null);
      throw error;
    }
  }

  #entryOf(key: string, value: unknown, ttl: number): Value {
    const entry = packEntry(encodeValue(value), this.#store.host.now() + ttl);
    const problem = checkOperation(this.#store.client.ring.layout, { kind: 'put', key, value: entry });
    if (problem !== undefined) throw errorOf(problem);
    return entry;
  }

  #ttlOf(options: EntryOptions): number {
    mustHaveOnly('a cache entry', options, ['ttl']);
    const { ttl = this.#settings.ttl } = options;
    mustBeTtl('ttl', ttl);
    return ttl;
  }
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeTtl(option: string, ttl: unknown): void {
  if (typeof ttl !== 'number' || !(ttl > 0)) throw optionInvalid(option, 'a positive number of milliseconds', ttl);
}

function decodeEntry<V>(entry: Value | undefined): V | undefined {
  return entry === undefined ? undefined : (decodeValue(payloadOf(entry)) as V);
}
