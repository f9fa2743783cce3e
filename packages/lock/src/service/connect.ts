/** Opens a handle to locks on Redis, ZooKeeper or etcd. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { Lifetime, memberStatuses, type RequestOptions } from '@troupe/service-kit';
import type { LockBackend } from '../index.ts';
import { openEtcd } from './etcd.ts';
import type { ExternalBackend, ExternalSettings } from './external.ts';
import { Locks } from './locks.ts';
import { checkText, HANDLE_OPTIONS, type LocksOptions, settingsOf } from './options.ts';
import { RealTime } from './real-time.ts';
import { openRedis } from './redis.ts';
import { openZooKeeper, SESSION_SHARE } from './zookeeper.ts';

/** The options of `connect`. */
export interface ConnectOptions extends LocksOptions {
  /** The backend. Install its client yourself: `ioredis`, `node-zookeeper-client` or `etcd3`. */
  readonly backend: 'redis' | 'zookeeper' | 'etcd';
  /**
   * The addresses, as `host:port`, or as URLs for Redis and etcd. Several Redis servers must be independent of each
   * other, and a lock needs a majority of them. For ZooKeeper and etcd, list the members of one cluster.
   */
  readonly servers: string | readonly string[];
  /**
   * The start of all keys or paths on the server.
   *
   * @default 'troupe:lock:' for Redis, '/troupe/lock' for ZooKeeper, 'troupe/lock/' for etcd
   */
  readonly prefix?: string;
  /** Passed to the backend's client, for example for TLS and credentials. */
  readonly clientOptions?: Readonly<Record<string, unknown>>;
}

/** The status of an external server that has answered a request. */
export interface ServerStatus {
  readonly backend: ConnectOptions['backend'];
  /** The duration of that request, in milliseconds. */
  readonly latency: number;
}

interface BackendType {
  readonly prefix: string;
  open(settings: ExternalSettings, ttl: number): ExternalBackend | Promise<ExternalBackend>;
}

const BACKENDS: Readonly<Record<ConnectOptions['backend'], BackendType>> = {
  redis: { prefix: 'troupe:lock:', open: openRedis },
  zookeeper: {
    prefix: '/troupe/lock',
    open: (settings, ttl) => openZooKeeper(settings, Math.ceil(ttl / SESSION_SHARE)),
  },
  etcd: { prefix: 'troupe/lock/', open: openEtcd },
};

/**
 * Connects to a lock server, and resolves once it has answered. The handle reconnects by itself. It needs no actor
 * system, and must be closed. Its `name` is the prefix. Its `status` has an entry for each Redis server, and one for a
 * whole ZooKeeper or etcd cluster.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_LOCK_CLIENT_MISSING, TROUPE_LOCK_UNAVAILABLE
 * @example
 * ```ts
 * await using locks = await lock.connect({ backend: 'redis', servers: 'redis://127.0.0.1:6379' });
 * await using held = await locks.lock('nightly-report', { timeout: 5_000 });
 * ```
 */
export async function connect(options: ConnectOptions): Promise<Locks<ServerStatus>> {
  mustHaveOnly('lock.connect', options, [...HANDLE_OPTIONS, 'backend', 'servers', 'prefix', 'clientOptions']);
  if (!Object.hasOwn(BACKENDS, options.backend))
    throw optionInvalid('backend', `one of ${Object.keys(BACKENDS).join(', ')}`, options.backend);
  const type = BACKENDS[options.backend];
  const { prefix = type.prefix, clientOptions = {} } = options;
  checkText('prefix', prefix);
  if (options.backend === 'zookeeper' && !/^(\/(?!\.\.?(\/|$))[^/]+)+$/.test(prefix))
    throw optionInvalid('prefix', "an absolute ZooKeeper path, such as '/troupe/lock'", prefix);
  mustBeObject('clientOptions', clientOptions);
  const settings = settingsOf(options, `${hostname()}:${process.pid}`);
  const { requestTimeout, ttl } = settings;
  const handleId = randomBytes(12).toString('hex');
  const scheduler = new RealTime();
  const external = { handleId, addresses: addressesOf(options), prefix, scheduler, requestTimeout, clientOptions };
  let backend: ExternalBackend;
  try {
    backend = await type.open(external, ttl);
  } catch (error) {
    scheduler.close();
    if (isTroupeError(error)) throw error;
    const message = `The ${options.backend} client rejected its settings: ${String(error)}. Check 'servers' and 'clientOptions'.`;
    throw new TroupeError('TROUPE_OPTION_INVALID', message, { cause: error });
  }
  const lifetime = new Lifetime(scheduler, prefix);
  lifetime.defer(() => {
    scheduler.close();
    return backend.close();
  });
  const names = external.addresses.map(withoutCredentials);
  const servers = new Map(
    backend.servers?.map((server, at) => [names[at] as string, server]) ?? [[names.join(','), backend]],
  );
  const status = (limits: RequestOptions) =>
    memberStatuses(scheduler, servers.keys(), limits, async (name, timeout) => ({
      backend: options.backend,
      latency: await probe(scheduler, servers.get(name) as LockBackend, timeout),
    }));
  const locks = new Locks(lifetime, { backend, scheduler, wallClock: () => Date.now(), status }, settings, handleId);
  try {
    await locks.isLocked('connect');
    return locks;
  } catch (error) {
    await locks.close();
    const { code, cause } = error as TroupeError;
    const why = cause instanceof Error ? ` (${cause.message})` : '';
    const message = `Cannot connect to ${options.backend}: no answer within ${requestTimeout} ms${why}. Check 'servers', and that the server is running.`;
    throw new TroupeError(code, message, { cause, data: { backend: options.backend } });
  }
}

/** Resolves with the duration of one request. */
function probe(scheduler: RealTime, server: LockBackend, timeout: number): Promise<number> {
  const begin = scheduler.now();
  return new Promise((resolve, reject) => {
    const cancel = scheduler.after(timeout, () => reject(new Error(`The server did not answer within ${timeout} ms.`)));
    server.info('status', (result) => {
      cancel();
      if (result.kind === 'failed') reject(result.error);
      else resolve(scheduler.now() - begin);
    });
  });
}

/** A URL can have a password before the host, or in its query. */
const withoutCredentials = (address: string): string => address.replace(/^(\w+:\/\/)?.*@/, '$1').replace(/\?.*/, '');

function addressesOf({ servers }: ConnectOptions): readonly string[] {
  const addresses = typeof servers === 'string' ? [servers] : servers;
  if (!Array.isArray(addresses) || addresses.length === 0)
    throw optionInvalid('servers', 'an address or a list of addresses', servers);
  for (const address of addresses) checkText('each address in servers', address);
  // A server that is listed twice would count twice toward a quorum.
  if (new Set(addresses).size < addresses.length) throw optionInvalid('servers', 'distinct addresses', servers);
  return addresses;
}
