/** The operations of a cache. */
import { optionInvalid } from '@troupe/actors';
import { checkOperation, errorOf, type Value } from '@troupe/dht';
import {
  type Call,
  type Connection,
  decodeValue,
  encodeValue,
  type HandleCalls,
  listKeys,
} from '@troupe/dht/connection';
import { isTroupeError } from '@troupe/protocol';
import { checkRequestOptions, type RequestOptions, ServiceHandle } from '@troupe/service-kit';
import type { CacheClient, Loaded } from './client.ts';
import { packEntry, payloadOf, unexpired } from './entry.ts';
import type { NearCache } from './near-cache.ts';
import { matcherOf, type Pattern, prefixOf } from './pattern.ts';
import type { CacheSettings } from './settings.ts';
import { type CacheStats, type Command, emptyStats } from './shard.ts';
import { SHARD_ASK, type ShardClient } from './shard-client.ts';

/** The options of `set` and `getOrLoad`. Without `timeout`, the cache's own timeouts bound the wait, except for a loader. */
export interface EntryOptions extends RequestOptions {
  /** The lifetime of the entry in milliseconds, or Infinity. @default the cache's `ttl` */
  readonly ttl?: number;
}

const ENTRY_OPTIONS = ['ttl'];
const NO_OPTIONS: EntryOptions = {};
/** The result of a load whose caller stopped waiting before it began. Another caller takes over. */
const NOT_LOADED: Loaded = { entry: undefined, isCurrent: false };
/** While another client loads a key, the pause between requests doubles up to this many milliseconds. */
const POLL_DELAY_MAX = 50;

/**
 * Reads and writes a cache. Every read returns a new copy of the value. Methods reject with the errors of the
 * underlying store, such as TROUPE_DHT_TOO_LARGE, TROUPE_DHT_UNAVAILABLE and TROUPE_DHT_NOT_RUNNING.
 */
export class CacheHandle<V = unknown> extends ServiceHandle<ReadonlyMap<string, CacheStats | Error>> {
  readonly #calls: HandleCalls;
  readonly #store: Connection;
  readonly #settings: CacheSettings;
  readonly #shards: ShardClient;
  readonly #near: NearCache | undefined;
  readonly #loads: Map<string, Promise<Loaded>>;

  /** @internal */
  constructor(calls: HandleCalls, { store, settings, shards, near, loads }: CacheClient) {
    super(calls.lifetime);
    this.#calls = calls;
    this.#store = store;
    this.#settings = settings;
    this.#shards = shards;
    this.#near = near;
    this.#loads = loads;
  }

  /** Returns the value of a key, or `undefined` if it is absent or has expired. */
  async get(key: string, options?: RequestOptions): Promise<V | undefined> {
    if (options !== undefined) return await this.#calls.limited('cache.get', options, () => this.get(key));
    this.#calls.mustBeOpen();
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
  async set(key: string, value: V, options: EntryOptions = NO_OPTIONS): Promise<void> {
    const entry = this.#entryOf(key, value, this.#ttlOf('cache.set', options));
    await this.#change('cache.set', { kind: 'set', key, entry }, options, ENTRY_OPTIONS);
  }

  /** Removes a key. A load of the key that is in progress will not be stored. */
  async delete(key: string, options: RequestOptions = NO_OPTIONS): Promise<void> {
    const problem = checkOperation(this.#store.client.ring.layout, { kind: 'delete', key });
    if (problem !== undefined) throw errorOf(problem);
    await this.#change('cache.delete', { kind: 'delete', key }, options);
  }

  /**
   * Returns the cached value, or calls `load` and caches its result. Of all concurrent callers on all nodes, one loads
   * and the others wait for its value. A result of `undefined` is not cached. `timeout` and `signal` end the
   * wait, but a loader that has been called continues, and its result is cached.
   *
   * @throws (rejects) the error that `load` throws
   * @example
   * const user = await cache.getOrLoad(`user:${id}`, () => database.findUser(id), { ttl: 60_000 });
   */
  async getOrLoad<L extends V | undefined>(
    key: string,
    load: (key: string) => L | PromiseLike<L>,
    options: EntryOptions = NO_OPTIONS,
  ): Promise<V | L> {
    if (typeof load !== 'function') throw optionInvalid('the loader', 'a function', load);
    const ttl = this.#ttlOf('cache.getOrLoad', options);
    const work = async (call: Call): Promise<V | L> => {
      const cached = await this.get(key);
      if (cached !== undefined) return cached;
      for (let running = this.#loads.get(key); running !== undefined; running = this.#loads.get(key)) {
        const { entry, isCurrent } = await running;
        if (isCurrent) return decodeEntry(entry) as L;
      }
      const loading = this.#load(call, key, load, ttl).finally(() => this.#loads.delete(key));
      this.#loads.set(key, loading);
      const loaded = await loading;
      if (loaded === NOT_LOADED) this.#calls.mustBeOpen();
      return decodeEntry(loaded.entry) as L;
    };
    return await this.#calls.limited('cache.getOrLoad', options, work, ENTRY_OPTIONS);
  }

  /**
   * Removes every key that matches. It scans the whole cache, and it is not atomic.
   *
   * @param pattern a string in which `*` matches any text, or a regular expression
   * @returns the number of keys removed
   */
  async invalidateAll(pattern: Pattern, options: RequestOptions = NO_OPTIONS): Promise<number> {
    if (typeof pattern !== 'string' && !(pattern instanceof RegExp)) {
      throw optionInvalid('the pattern', "a string such as 'user:*', or a RegExp", pattern);
    }
    return await this.#calls.limited('cache.invalidateAll', options, async (call) => {
      await this.#shards.askAll((shard) => shard.ask.revokeLeases(pattern, SHARD_ASK));
      const keys = (await listKeys(this.#store, prefixOf(pattern))).filter(matcherOf(pattern));
      this.#calls.mustBeOpen();
      if (call.isAbandoned()) return 0;
      call.mayHaveEffect = true;
      await Promise.all(keys.map((key) => this.#write({ kind: 'delete', key }))).catch((error: unknown) => {
        // The other keys may have been removed.
        if (isTroupeError(error)) error.kind = 'outcome-unknown';
        throw error;
      });
      return keys.length;
    });
  }

  /** Returns the statistics of the whole cache. Other clients report their reads with a short delay. */
  async stats(options: RequestOptions = NO_OPTIONS): Promise<CacheStats> {
    const ask = () => this.#shards.askAll((shard) => shard.ask.stats(undefined, SHARD_ASK));
    const total = emptyStats();
    for (const stats of await this.#calls.limited('cache.stats', options, ask)) {
      for (const name of Object.keys(total) as (keyof CacheStats)[]) total[name] += stats[name];
    }
    return total;
  }

  /** Returns the statistics of each member's share of the keys, or the error from asking that member. */
  async status(options: RequestOptions = NO_OPTIONS): Promise<ReadonlyMap<string, CacheStats | Error>> {
    this.#calls.mustBeOpen();
    return await this.#shards.statuses(options);
  }

  #change(what: string, command: Command, options: EntryOptions, others?: readonly string[]): Promise<unknown> {
    const work = (call: Call): Promise<unknown> => {
      call.mayHaveEffect = true;
      return this.#write(command);
    };
    return this.#calls.limited(what, options, work, others);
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

  async #load(call: Call, key: string, load: (key: string) => unknown, ttl: number): Promise<Loaded> {
    if (call.isAbandoned()) return NOT_LOADED;
    let answer = await this.#write({ kind: 'lease', key });
    for (let delay = 1; answer.kind === 'busy'; delay = Math.min(2 * delay, POLL_DELAY_MAX)) {
      await this.#store.host.sleep(delay);
      if (call.isAbandoned()) return NOT_LOADED;
      answer = await this.#write({ kind: 'lease', key });
    }
    if (answer.kind !== 'granted')
      return { entry: answer.kind === 'cached' ? answer.entry : undefined, isCurrent: true };
    const { lease } = answer;
    // The caller gets the loaded value even if it cannot be stored.
    const release = (entry: Value | null) => this.#write({ kind: 'loaded', key, lease, entry }).catch(() => undefined);
    if (call.isAbandoned()) return await release(null).then(() => NOT_LOADED);
    call.mayHaveEffect = true;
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

  #ttlOf(what: string, options: EntryOptions): number {
    checkRequestOptions(what, options, ENTRY_OPTIONS);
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
