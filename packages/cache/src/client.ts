/** The client state that all of one owner's handles to a cache share. */
import { activeMembers, type Value } from '@troupe/dht';
import { type Connection, connectionTo, notRunning } from '@troupe/dht/connection';
import { type ClientOwner, cachedClient, clientHost } from '@troupe/service-kit';
import { NearCache } from './near-cache.ts';
import { type CacheSettings, invalidationTopic, shardName, storeName } from './settings.ts';
import { SHARD_ASK, ShardClient, type ShardRef } from './shard-client.ts';

/** The result of a load. It is not current if the key was written or invalidated during the load. */
export interface Loaded {
  readonly entry: Value | undefined;
  readonly isCurrent: boolean;
}

export interface CacheClient {
  readonly store: Connection;
  readonly settings: CacheSettings;
  readonly shards: ShardClient;
  readonly near: NearCache | undefined;
  /** The loads in progress, by key. */
  readonly loads: Map<string, Promise<Loaded>>;
}

/** Returns the owner's client of a cache, and opens it on first use. @throws (rejects) TROUPE_DHT_NOT_RUNNING */
export function clientOf(owner: ClientOwner, name: string): Promise<CacheClient> {
  const host = clientHost(owner);
  return cachedClient(host, `cache\0${name}`, (forget) => host.detached(() => open(owner, name, forget)));
}

async function open(owner: ClientOwner, name: string, forget: () => void): Promise<CacheClient> {
  const store = await connectionTo(owner, storeName(name)).catch(() => Promise.reject(notRunning(name)));
  const { host } = store;
  const found = activeMembers(store.client.ring).map(
    async ({ id }) => [id as string, await host.whereis<ShardRef>(shardName(name, id))] as const,
  );
  const refs = new Map(await Promise.all(found));
  const asked = [...refs.values()].flatMap((shard) => shard?.ask.settings(undefined, SHARD_ASK) ?? []);
  const settings = await Promise.any(asked).catch(() => Promise.reject(notRunning(name)));
  const shards = new ShardClient(host, settings, refs);
  const near = settings.near && new NearCache(settings.near);
  store.onClose(forget);
  store.onClose(() => shards.reportReads());
  const invalidate = (keys: readonly string[]): void => {
    for (const key of keys) near?.invalidate(key);
  };
  if (near !== undefined) store.onClose(host.subscribe(invalidationTopic(name), invalidate));
  return { store, settings, shards, near, loads: new Map() };
}
