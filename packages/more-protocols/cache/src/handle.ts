/** The operations of a cache. */
import { optionInvalid } from '@troupe/actors';
import { KEY_LENGTH_MAX, VALUE_LENGTH_MAX, type Value } from '@troupe/dht';
import { decodeValue, dhtError, encodeValue } from '@troupe/dht/connection';
import { isTroupeError } from '@troupe/protocol';
import {
  checkRequestOptions,
  type Lifetime,
  memberStatuses,
  type RequestOptions,
  ServiceHandle,
} from '@troupe/service-kit';
import { type Call, Calls } from './client/calls.ts';
import type { CacheClient } from './client/client.ts';
import { askWhenFree } from './directory.ts';
import { type CacheStats, emptyStats, type Results, type Write } from './messages.ts';
import type { Pattern } from './pattern.ts';
import { ARBITER } from './quorum.ts';
import { retryLimit } from './settings.ts';
import { PARTITIONS } from './view.ts';

/** The options of a call that stores an entry. Without `timeout`, the cache's own timeouts bound the wait, except for a loader. */
export interface EntryOptions extends RequestOptions {
  /** The lifetime of the entry in milliseconds, or Infinity. @default the cache's `ttl` */
  readonly ttl?: number;
}

/** The options of `setIfAbsent` and `increment`. */
export interface ConditionalOptions extends EntryOptions {
  /** For a minute, a call with the same key and id returns the first call's result and has no effect. */
  readonly requestId?: string;
}

const ENTRY_OPTIONS = ['ttl'];
const CONDITIONAL_OPTIONS = ['ttl', 'requestId'];
const REQUEST_ID_LENGTH_MAX = 256;
const NO_OPTIONS: EntryOptions = {};

/**
 * Reads and writes a cache. The calls for one key take effect in their order. Every read returns a new copy of the value.
 * Methods reject with the error codes of the DHT,
 * such as TROUPE_DHT_TOO_LARGE, TROUPE_DHT_UNAVAILABLE and TROUPE_DHT_NOT_RUNNING.
 */
export class CacheHandle<V = unknown> extends ServiceHandle<ReadonlyMap<string, CacheStats | Error>> {
  readonly #calls: Calls;
  readonly #client: CacheClient;

  /** @internal */
  constructor(lifetime: Lifetime, client: CacheClient) {
    super(lifetime);
    this.#calls = new Calls(lifetime, client);
    this.#client = client;
  }

  /** Returns the value of a key, or `undefined` if it is absent or has expired. */
  async get(key: string, options: RequestOptions = NO_OPTIONS): Promise<V | undefined> {
    mustBeKey(key);
    return await this.#calls.limited('cache.get', options, (call) => this.#read(key, call));
  }

  /** Returns the values of the keys, in the same order. Each key is read separately, as by `get`. */
  async getMany(keys: readonly string[], options: RequestOptions = NO_OPTIONS): Promise<(V | undefined)[]> {
    if (!Array.isArray(keys)) throw optionInvalid('the keys', 'an array of strings', keys);
    for (const key of keys) mustBeKey(key);
    const work = (call: Call) => Promise.all(keys.map((key) => this.#read(key, call)));
    return await this.#calls.limited('cache.getMany', options, work);
  }

  /** Returns whether a key has a value. It transfers no value, bypasses the near cache, and does not count as a use. */
  async has(key: string, options: RequestOptions = NO_OPTIONS): Promise<boolean> {
    mustBeKey(key);
    return await this.#calls.limited('cache.has', options, (call) => this.#client.send({ kind: 'has', key }, call));
  }

  /**
   * Stores a copy of the value, and evicts the least recently used entries if the cache is full.
   *
   * @throws (rejects) TROUPE_VALUE_REFUSED if the value could not be read back equal
   */
  async set(key: string, value: V, options: EntryOptions = NO_OPTIONS): Promise<void> {
    const ttl = this.#ttlOf('cache.set', options, ENTRY_OPTIONS);
    await this.#write('cache.set', { kind: 'set', key, value: encoded(value), ttl }, options, ENTRY_OPTIONS);
  }

  /** Stores the value only if the key has none, and returns whether it did. Of concurrent callers, one succeeds. */
  async setIfAbsent(key: string, value: V, options: ConditionalOptions = NO_OPTIONS): Promise<boolean> {
    const what = 'cache.setIfAbsent';
    const command = { kind: 'add', key, value: encoded(value), ...this.#conditionsOf(what, options) } as const;
    return await this.#write(what, command, options, CONDITIONAL_OPTIONS);
  }

  /**
   * Adds to a number atomically, and returns the sum. An absent key counts as 0 and gets `ttl`. An existing key keeps its
   * expiry time.
   *
   * @throws (rejects) TROUPE_DHT_INVALID if the value is not a number, or the sum is beyond the safe integers
   * @example
   * const isLimited = (await cache.increment(`requests:${user}`, 1, { ttl: 60_000 })) > 100;
   */
  async increment(key: string, by = 1, options: ConditionalOptions = NO_OPTIONS): Promise<number> {
    if (!Number.isFinite(by)) throw optionInvalid('the increment', 'a finite number', by);
    const command = { kind: 'increment', key, by, ...this.#conditionsOf('cache.increment', options) } as const;
    return await this.#write('cache.increment', command, options, CONDITIONAL_OPTIONS);
  }

  /** Gives an entry a new lifetime, counted from now, and marks it as used. Returns false if the key has no value. */
  async touch(key: string, options: EntryOptions = NO_OPTIONS): Promise<boolean> {
    const ttl = this.#ttlOf('cache.touch', options, ENTRY_OPTIONS);
    return await this.#write('cache.touch', { kind: 'touch', key, ttl }, options, ENTRY_OPTIONS);
  }

  /** Removes a key. A load of the key that is in progress will not be stored. */
  async delete(key: string, options: RequestOptions = NO_OPTIONS): Promise<void> {
    await this.#write('cache.delete', { kind: 'delete', key }, options);
  }

  /**
   * Returns the cached value, or calls `load` and caches its result. Of all concurrent callers on all nodes, one loads
   * and the others wait for its value. A result of `undefined` is not cached. `timeout` and `signal` end the
   * wait, but a loader that has been called continues, and its result is cached.
   *
   * The value is not cached if the key is written, invalidated or moved during the load, or if it arrives more than ten
   * minutes after the last `loadTimeout`. If the loader throws, callers in the same client get its error, and a caller
   * elsewhere loads next.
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
    mustBeKey(key);
    if (typeof load !== 'function') throw optionInvalid('the loader', 'a function', load);
    const ttl = this.#ttlOf('cache.getOrLoad', options, ENTRY_OPTIONS);
    const loadEncoded = async (): Promise<Value | undefined> => {
      const value = await load(key);
      return value === undefined ? undefined : encoded(value);
    };
    const mustBeOpen = (): void => this.#calls.mustBeOpen();
    const work = async (call: Call): Promise<V | L> => {
      const found = await this.#client.read(key, call);
      const value = found?.value ?? (await this.#client.loads.join({ key, ttl, call, load: loadEncoded, mustBeOpen }));
      return (value === undefined ? undefined : decodeValue(value)) as L;
    };
    return await this.#calls.limited('cache.getOrLoad', options, work, ENTRY_OPTIONS);
  }

  /**
   * Removes every key that matches. Each member scans its own keys. The call is not atomic.
   *
   * @param pattern a string in which `*` matches any text, or a regular expression
   * @returns the number of keys removed
   */
  async invalidateAll(pattern: Pattern, options: RequestOptions = NO_OPTIONS): Promise<number> {
    if (typeof pattern !== 'string' && !(pattern instanceof RegExp)) {
      throw optionInvalid('the pattern', "a string such as 'user:*', or a RegExp", pattern);
    }
    const { router, near } = this.#client;
    // A member would reject a subclass, or a pattern with properties.
    const command = {
      kind: 'invalidate',
      pattern: typeof pattern === 'string' ? pattern : new RegExp(pattern),
    } as const;
    return await this.#calls.limited('cache.invalidateAll', options, async (call) => {
      near?.clear();
      const scan = (_: unknown, partition: number) => router.send(partition, command, call);
      try {
        const removed = await Promise.all(Array.from({ length: PARTITIONS }, scan));
        return removed.reduce((total, { count }) => total + count, 0);
      } catch (error) {
        call.settle();
        if (isTroupeError(error)) error.kind = call.kindFor(error.kind);
        throw error;
      } finally {
        near?.clear();
      }
    });
  }

  /** Returns the sum of the statistics of the members that answer. Other clients report near hits with a short delay. */
  async stats(options: RequestOptions = NO_OPTIONS): Promise<CacheStats> {
    const timeout = retryLimit(this.#client.settings);
    const work = () => Promise.all(this.#memberIds().map((id) => this.#statsOf(id, timeout)));
    const answers = await this.#calls.limited('cache.stats', options, work);
    if (answers.every((answer) => answer instanceof Error)) throw answers[0];
    const total = emptyStats();
    for (const stats of answers)
      if (!(stats instanceof Error))
        for (const name of Object.keys(total) as (keyof CacheStats)[]) total[name] += stats[name];
    return total;
  }

  /** Returns the statistics of each member's share of the keys, or the error from asking that member. */
  async status(options: RequestOptions = NO_OPTIONS): Promise<ReadonlyMap<string, CacheStats | Error>> {
    this.#calls.mustBeOpen();
    return await memberStatuses(this.#client.host, this.#memberIds(), options, (id, timeout) =>
      this.#statsOf(id, timeout),
    );
  }

  #memberIds(): string[] {
    const { settings, router } = this.#client;
    return [...new Set([...settings.voters.map(({ id }) => id), ...router.directory.refs.keys()])].filter(
      (id) => id !== ARBITER,
    );
  }

  async #statsOf(id: string, timeout: number): Promise<CacheStats | Error> {
    const { host } = this.#client;
    const unavailable = (cause?: unknown): Error =>
      dhtError(
        'TROUPE_DHT_UNAVAILABLE',
        `Member '${id}' of cache '${this.name}' did not answer.`,
        { shard: id },
        cause,
      );
    const ref = this.#client.memberOf(id);
    this.#client.reportNearHits();
    const stats =
      ref && (await askWhenFree(host, timeout, () => ref.ask.stats(undefined, { timeout })).catch(unavailable));
    return stats ?? unavailable();
  }

  async #read(key: string, call: Call): Promise<V | undefined> {
    const found = await this.#client.read(key, call);
    return found === null ? undefined : (decodeValue(found.value) as V);
  }

  #write<W extends Write & { readonly key: string }>(
    what: string,
    command: W,
    options: RequestOptions,
    others?: readonly string[],
  ): Promise<Results[W['kind']]> {
    mustBeKey(command.key);
    return this.#calls.limited(what, options, (call) => this.#client.write(command, call), others);
  }

  #conditionsOf(what: string, options: ConditionalOptions): { ttl: number; requestId: string | undefined } {
    const ttl = this.#ttlOf(what, options, CONDITIONAL_OPTIONS);
    const { requestId } = options;
    if (requestId !== undefined && (typeof requestId !== 'string' || requestId.length > REQUEST_ID_LENGTH_MAX))
      throw optionInvalid('requestId', `a string of at most ${REQUEST_ID_LENGTH_MAX} characters`, requestId);
    return { ttl, requestId };
  }

  #ttlOf(what: string, options: EntryOptions, known: readonly string[]): number {
    checkRequestOptions(what, options, known);
    const { ttl = this.#client.settings.ttl } = options;
    mustBeTtl('ttl', ttl);
    return ttl;
  }
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeTtl(option: string, ttl: unknown): void {
  if (typeof ttl !== 'number' || !(ttl > 0)) throw optionInvalid(option, 'a positive number of milliseconds', ttl);
}

function mustBeKey(key: unknown): void {
  if (typeof key !== 'string') throw dhtError('TROUPE_DHT_INVALID', `Expected a string as the key, got ${typeof key}.`);
  mustFit('key', key.length, KEY_LENGTH_MAX);
}

function encoded(value: unknown): Value {
  const result = encodeValue(value);
  mustFit('value', result.length, VALUE_LENGTH_MAX);
  return result;
}

function mustFit(what: string, length: number, max: number): void {
  if (length > max)
    throw dhtError('TROUPE_DHT_TOO_LARGE', `The ${what} has a length of ${length}. Use at most ${max}.`);
}
