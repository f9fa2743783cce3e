/** Creates the ioredis clients of a handle, from addresses or as copies of the caller's clients. */

import { optionInvalid } from '@troupe/actors';
import type { Cluster, Redis, RedisOptions } from 'ioredis';
import { clientMissing, type ExternalSettings, withoutCredentials } from './external.ts';
import { ACQUIRE, INFO, RAISE, RELEASE, RENEW } from './redis-scripts.ts';

const SCRIPTS = {
  lockAcquire: { lua: ACQUIRE, numberOfKeys: 4 },
  lockRenew: { lua: RENEW, numberOfKeys: 2 },
  lockRelease: { lua: RELEASE, numberOfKeys: 3 },
  lockRaise: { lua: RAISE, numberOfKeys: 1 },
  lockInfo: { lua: INFO, numberOfKeys: 1 },
};

/** The lock client does all retries. A command that ioredis kept for later could recreate an abandoned claim. */
const SEND_ONCE = { autoResendUnfulfilledCommands: false, maxRetriesPerRequest: 0 };
const REQUIRED = { enableOfflineQueue: false, lazyConnect: false, scripts: SCRIPTS };
/** The ready check needs the permission for INFO. A server that is still loading rejects commands anyway. */
const DEFAULTS = { disconnectTimeout: 0, enableReadyCheck: false };

/** After a failover, the former primary accepts writes for seconds. Only the Sentinels can report the change sooner. */
const SENTINEL = { role: 'master', failoverDetector: true, sentinelReconnectStrategy: () => 1_000 } as const;

/** A client with the lock scripts. */
export type RedisClient = (Redis | Cluster) &
  Record<keyof typeof SCRIPTS, (...args: (string | number)[]) => Promise<unknown>>;

/** One independent server, or one Redis Cluster. */
export interface RedisTarget {
  /** The address, without credentials. */
  readonly name: string;
  /** @param reconnectDelay returns the delay before the next connection attempt, or null for none */
  open(reconnectDelay: () => number | null): Redis | Cluster;
}

export const isCluster = (client: Redis | Cluster): client is Cluster => client.isCluster;

/** @throws (rejects) TROUPE_LOCK_CLIENT_MISSING, TROUPE_OPTION_INVALID */
export async function redisTargets(settings: ExternalSettings, wantsCluster: boolean): Promise<RedisTarget[]> {
  const { addresses, clients, clientOptions } = settings;
  if (clients.length > 0) return clients.map((client) => copyOf(client as Redis, settings, wantsCluster));
  let ioredis: { readonly Redis: typeof Redis; readonly Cluster: typeof Cluster };
  try {
    ioredis = await import('ioredis');
  } catch (error) {
    throw clientMissing('ioredis', error);
  }
  if (!wantsCluster)
    return addresses.map((url) => ({
      name: withoutCredentials(url),
      open: (delay) => new ioredis.Redis(url, serverOptions(delay, settings)),
    }));
  // The nodes that the client discovers need the credentials of the URL too.
  const { username, password, tls } = new ioredis.Redis(addresses[0] as string, { lazyConnect: true }).options;
  const inherited = { ...(username && { username }), ...(password && { password }), ...(tls && { tls }) };
  const open = (delay: () => number | null): Cluster =>
    new ioredis.Cluster([...addresses], clusterOptions(delay, inherited, clientOptions));
  return [{ name: addresses.map(withoutCredentials).join(), open }];
}

function copyOf(client: Redis | Cluster, settings: ExternalSettings, wantsCluster: boolean): RedisTarget {
  const { clientOptions: given } = settings;
  if (typeof client.defineCommand !== 'function' || (wantsCluster && !isCluster(client)))
    throw optionInvalid('client', wantsCluster ? 'a Cluster of ioredis' : 'a client of ioredis', client);
  if (isCluster(client)) {
    const { startupNodes } = client as unknown as { startupNodes: (string | number | RedisOptions)[] };
    const names = startupNodes.map((node) => (typeof node === 'object' ? nameOf(node) : withoutCredentials(`${node}`)));
    const inherited = client.options.redisOptions ?? {};
    return { name: names.join(), open: (delay) => client.duplicate([], clusterOptions(delay, inherited, given)) };
  }
  return { name: nameOf(client.options), open: (delay) => client.duplicate(serverOptions(delay, settings)) };
}

function nameOf({ sentinels, name, path, host = 'localhost', port, db }: RedisOptions): string {
  const address = sentinels ? `${name}@${sentinels.map(nameOf).join()}` : path || `${host}:${port}`;
  return db ? `${address}/${db}` : address;
}

function serverOptions(retryStrategy: () => number | null, { clientOptions, requestTimeout }: ExternalSettings) {
  // Without a timeout, a Sentinel that hangs would keep the client from asking the next one.
  const sentinelCommandTimeout = Math.ceil(requestTimeout / 3);
  return {
    retryStrategy,
    ...DEFAULTS,
    ...SENTINEL,
    sentinelCommandTimeout,
    ...clientOptions,
    ...SEND_ONCE,
    ...REQUIRED,
  };
}

function clusterOptions(clusterRetryStrategy: () => number | null, inherited: object, given: object) {
  return {
    clusterRetryStrategy,
    enableReadyCheck: false,
    ...given,
    ...REQUIRED,
    retryDelayOnFailover: 0,
    retryDelayOnClusterDown: 0,
    scaleReads: 'master' as const,
    redisOptions: { ...inherited, ...DEFAULTS, ...(given as { redisOptions?: object }).redisOptions, ...SEND_ONCE },
  };
}
