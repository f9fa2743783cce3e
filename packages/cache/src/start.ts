/** Starts a cache, or connects to one that is running. */
import { mustHaveOnly, type OwnedRef, optionInvalid, type System } from '@troupe/actors';
import { activeMembers } from '@troupe/dht';
import {
  type Connection,
  connectionTo,
  mustBePositive,
  notRunning,
  type StartOptions as StoreOptions,
  start as startStore,
  storeSettings,
} from '@troupe/dht/connection';
import type { ClientOwner } from '@troupe/service-kit';
import { CacheHandle, mustBeTtl } from './handle.ts';
import { type CacheSettings, shardName, storeName } from './settings.ts';
import { CacheShard } from './shard.ts';
import { SHARD_ASK, ShardClient, type ShardRef } from './shard-client.ts';

/** The options of {@link start}. Times are in milliseconds. */
export interface StartOptions extends Pick<StoreOptions, (typeof STORE_OPTIONS)[number]> {
  /** The members, each on a node of this system. */
  readonly nodes: NonNullable<StoreOptions['nodes']>;
  /** @default 'cache' */
  readonly name?: string;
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

/** The handle that {@link start} returns. */
export interface Cache<V = unknown> extends CacheHandle<V>, AsyncDisposable {
  /** Waits for this handle's writes in flight, then stops the cache. */
  close(): Promise<void>;
}

const NAME_DEFAULT = 'cache';
const STORE_OPTIONS = ['nodes', 'n', 'r', 'w', 'quorumTimeout', 'probeInterval', 'rebalance'] as const;
const OPTIONS = [...STORE_OPTIONS, 'name', 'ttl', 'maxEntries', 'maxBytes', 'loadTimeout', 'near'];
/** The largest size of a `Map`. */
const ENTRIES_MAX = 2 ** 24 - 1;

const clients = new WeakMap<Connection, Promise<{ handle: CacheHandle; shards: ShardClient }>>();

/**
 * Starts a replicated in-memory cache with one member on each listed node.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID; as `start` of `troupe/dht` does
 * @example
 * await using cache = await start<string>(system, { nodes: ['n1', 'n2', 'n3'], ttl: 60_000 });
 * const page = await cache.getOrLoad('/about', render);
 */
export async function start<V = unknown>(system: System, options: StartOptions): Promise<Cache<V>> {
  mustHaveOnly('cache.start', options, OPTIONS);
  const name = nameOf(options);
  const given = Object.fromEntries(STORE_OPTIONS.map((option) => [option, options[option]]));
  const storeOptions = { ...given, nodes: options.nodes, name: storeName(name) };
  const { nodes } = storeSettings(storeOptions);
  const settings = cacheSettings(name, [...nodes.keys()], options);
  const store = await startStore(system, storeOptions);
  const actors: OwnedRef<unknown>[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(actors.map((actor) => actor[Symbol.asyncDispose]()));
    await store.close();
  };
  try {
    for (const [id, node] of nodes) {
      actors.push(await system.spawn(CacheShard, { id, settings }, { node, name: shardName(name, id) }));
    }
    const { handle, shards } = await clientOf(system, name);
    let closing: Promise<void> | undefined;
    const close = (): Promise<void> => (closing ??= shards.drain().then(stop));
    return Object.assign(handle as CacheHandle<V>, { close, [Symbol.asyncDispose]: close });
  } catch (error) {
    await stop();
    throw error;
  }
}

/**
 * Returns a handle to a running cache, for the program or for an actor on any node. The handle is cached and ends with its
 * owner, so an actor can call this in every handler and has nothing to close.
 *
 * @param owner a system, or an actor's `ctx`
 * @throws (rejects) TROUPE_DHT_NOT_RUNNING, TROUPE_OPTION_INVALID
 */
export async function connect<V = unknown>(
  owner: ClientOwner,
  options: { readonly name?: string } = {},
): Promise<CacheHandle<V>> {
  mustHaveOnly('cache.connect', options, ['name']);
  return (await clientOf(owner, nameOf(options))).handle as CacheHandle<V>;
}

async function clientOf(owner: ClientOwner, name: string): Promise<{ handle: CacheHandle; shards: ShardClient }> {
  const store = await connectionTo(owner, storeName(name));
  let client = clients.get(store);
  if (client === undefined) {
    client = store.host.detached(() => openClient(store, name));
    client.catch(() => clients.delete(store));
    clients.set(store, client);
  }
  return await client;
}

async function openClient(store: Connection, name: string): Promise<{ handle: CacheHandle; shards: ShardClient }> {
  const { host } = store;
  const found = activeMembers(store.client.ring).map(
    async ({ id }) => [id as string, await host.whereis<ShardRef>(shardName(name, id))] as const,
  );
  const refs = new Map(await Promise.all(found));
  const asked = [...refs.values()].flatMap((shard) => shard?.ask.settings(undefined, SHARD_ASK) ?? []);
  const settings = await Promise.any(asked).catch(() => Promise.reject(notRunning(name)));
  const shards = new ShardClient(host, settings, refs);
  return { handle: new CacheHandle(store, settings, shards), shards };
}

function nameOf({ name = NAME_DEFAULT }: { readonly name?: string }): string {
  if (typeof name !== 'string' || name === '') throw optionInvalid('name', 'a non-empty string', name);
  return name;
}

function cacheSettings(name: string, shards: readonly string[], options: StartOptions): CacheSettings {
  const { ttl = Infinity, maxEntries = 100_000, maxBytes = Infinity, loadTimeout = 10_000, near = false } = options;
  mustBeTtl('ttl', ttl);
  mustBePositive({ maxEntries, loadTimeout });
  mustBePositive({ maxBytes }, true);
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
  mustBePositive({ 'near.maxEntries': maxEntries });
  if (maxEntries > ENTRIES_MAX) throw optionInvalid('near.maxEntries', `at most ${ENTRIES_MAX}`, maxEntries);
  mustBeTtl('near.ttl', ttl);
  return { maxEntries, ttl };
}
