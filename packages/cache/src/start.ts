/** Starts a cache, or attaches to one that is running. */
import { mustHaveOnly, optionInvalid, type System } from '@troupe/actors';
import { HandleCalls, storeSettings } from '@troupe/dht/connection';
import { type StartOptions as StoreOptions, start as startStore } from '@troupe/dht/service';
import {
  attachService,
  type ClientOwner,
  mustBeInMemory,
  mustBeInteger,
  serviceName,
  startService,
} from '@troupe/service-kit';
import { clientOf } from './client.ts';
import { CacheHandle, mustBeTtl } from './handle.ts';
import { type CacheSettings, shardName, storeName } from './settings.ts';
import { CacheShard } from './shard.ts';

/** The options of {@link start}. Times are in milliseconds. */
export interface StartOptions extends Pick<StoreOptions, (typeof STORE_OPTIONS)[number]> {
  /** The members, each on a node of this system. */
  readonly nodes: NonNullable<StoreOptions['nodes']>;
  /** @default 'cache' */
  readonly name?: string;
  /** A cache keeps no data on disk. @default 'memory' */
  readonly storage?: 'memory';
  /** The lifetime of entries that specify none. @default Infinity */
  readonly ttl?: number;
  /** The bound on entries, not counting replicas. Each member gets an equal share. @default 100000 */
  readonly maxEntries?: number;
  /** The bound on the lengths of keys and encoded values, shared in the same way. @default Infinity */
  readonly maxBytes?: number;
  /** How long other callers of `getOrLoad` wait for a load before one of them starts another. @default 10000 */
  readonly loadTimeout?: number;
  /** Gives every client its own copies of recently read entries. @default false */
  readonly near?: boolean | NearOptions;
}

/** The bounds of each client's near cache. */
export interface NearOptions {
  /** @default 1000 */
  readonly maxEntries?: number;
  /** The lifetime of a copy, which bounds its staleness if an invalidation is lost. @default 5000 */
  readonly ttl?: number;
}

/** The options of {@link attach}. */
export interface AttachOptions {
  /** @default 'cache' */
  readonly name?: string;
}

/** The handle that {@link start} returns. `close` waits for the system's writes in flight, and then stops the cache. */
export interface Cache<V = unknown> extends CacheHandle<V> {}

const NAME_DEFAULT = 'cache';
const STORE_OPTIONS = ['nodes', 'n', 'r', 'w', 'quorumTimeout', 'probeInterval', 'rebalance'] as const;
const OPTIONS = [...STORE_OPTIONS, 'storage', 'ttl', 'maxEntries', 'maxBytes', 'loadTimeout', 'near'];
/** The largest size of a `Map`. */
const ENTRIES_MAX = 2 ** 24 - 1;

/**
 * Starts a replicated in-memory cache with one member on each listed node.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID; as `start` of `troupe/dht` does
 * @example
 * await using cache = await start<string>(system, { nodes: ['n1', 'n2', 'n3'], ttl: 60_000 });
 * const page = await cache.getOrLoad('/about', render);
 */
export async function start<V = unknown>(system: System, options: StartOptions): Promise<Cache<V>> {
  const name = serviceName('cache.start', options, OPTIONS, NAME_DEFAULT);
  mustBeInMemory('a cache', options.storage);
  const given = Object.fromEntries(STORE_OPTIONS.map((option) => [option, options[option]]));
  const storeOptions = { ...given, nodes: options.nodes, name: storeName(name) };
  const { nodes } = storeSettings(storeOptions);
  const settings = cacheSettings(name, [...nodes.keys()], options);
  return await startService(system, { protocol: 'cache', group: name }, async (lifetime) => {
    const { host } = lifetime;
    lifetime.own(await startStore(system, storeOptions));
    for (const [id, node] of nodes)
      lifetime.own(await host.spawn(CacheShard, { id, settings }, { node, name: shardName(name, id) }));
    const client = await clientOf(system, name);
    lifetime.defer(() => lifetime.untilDone((done) => void client.shards.drain().then(done)));
    return new CacheHandle<V>(new HandleCalls(lifetime, client.store), client);
  });
}

/**
 * Returns a handle to a running cache. All handles of one owner share a near cache. An actor or an entity can call this in
 * every handler, and has nothing to close.
 *
 * @param owner a system, or the `ctx` of an actor or an entity
 * @throws (rejects) TROUPE_DHT_NOT_RUNNING, TROUPE_OPTION_INVALID
 */
export function attach<V = unknown>(owner: ClientOwner, options: AttachOptions = {}): Promise<CacheHandle<V>> {
  return open('cache.attach', owner, options, false);
}

/**
 * Like `attach`, but a system also gets the same handle from every call.
 *
 * @deprecated Use {@link attach}.
 */
export function connect<V = unknown>(owner: ClientOwner, options: AttachOptions = {}): Promise<CacheHandle<V>> {
  return open('cache.connect', owner, options, true);
}

async function open<V>(
  caller: string,
  owner: ClientOwner,
  options: AttachOptions,
  isCached: boolean,
): Promise<CacheHandle<V>> {
  const name = serviceName(caller, options, [], NAME_DEFAULT);
  return await attachService(owner, { protocol: 'cache', group: name, isCached }, async (lifetime) => {
    const client = await clientOf(owner, name);
    return new CacheHandle<V>(new HandleCalls(lifetime, client.store), client);
  });
}

function cacheSettings(name: string, shards: readonly string[], options: StartOptions): CacheSettings {
  const { ttl = Infinity, maxEntries = 100_000, maxBytes = Infinity, loadTimeout = 10_000, near = false } = options;
  mustBeTtl('ttl', ttl);
  mustBeInteger('maxEntries', maxEntries, 1);
  mustBeInteger('loadTimeout', loadTimeout, 1);
  if (maxBytes !== Infinity) mustBeInteger('maxBytes', maxBytes, 1);
  const share = (option: string, total: number, max: number): number => {
    const each = Math.floor(total / shards.length);
    if (each < 1) throw optionInvalid(option, `at least the number of members (${shards.length})`, total);
    if (each > max) throw optionInvalid(option, `at most ${max} for each member`, total);
    return each;
  };
  return {
    name,
    shards,
    ttl,
    loadTimeout,
    entriesPerShard: share('maxEntries', maxEntries, ENTRIES_MAX),
    bytesPerShard: share('maxBytes', maxBytes, Infinity),
    near: near === false ? undefined : nearSettings(near === true ? {} : near),
  };
}

function nearSettings(near: NearOptions): CacheSettings['near'] {
  mustHaveOnly('near', near, ['maxEntries', 'ttl']);
  const { maxEntries = 1_000, ttl = 5_000 } = near;
  mustBeInteger('near.maxEntries', maxEntries, 1, ENTRIES_MAX);
  mustBeTtl('near.ttl', ttl);
  return { maxEntries, ttl };
}
