/** Opens a handle to locks on PostgreSQL, Redis, ZooKeeper or etcd. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { Lifetime, memberStatuses, type RequestOptions } from '@troupe/service-kit';
import { afterDeadline, afterRunning, isPermanent, type LockBackend, TokenFloor } from '../index.ts';
import { openEtcd } from './etcd.ts';
import type { ExternalBackend, ExternalSettings } from './external.ts';
import { Locks } from './locks.ts';
import { checkText, HANDLE_OPTIONS, type LocksOptions, settingsOf } from './options.ts';
import { openPostgres } from './postgres.ts';
import { RealTime } from './real-time.ts';
import { openRedis } from './redis.ts';
import { openZooKeeper } from './zookeeper.ts';

/** The options of `connect`. Pass either `servers` or `client`. */
export interface ConnectOptions extends LocksOptions {
  /** The backend. Install its client yourself: `pg`, `ioredis`, `node-zookeeper-client` or `etcd3`. */
  readonly backend: 'postgres' | 'redis' | 'redis-cluster' | 'zookeeper' | 'etcd';
  /**
   * The addresses, as `host:port`, or as URLs for Redis and etcd. Several `redis` servers must be independent of each
   * other, and a lock needs a majority of them. For the other backends, list the members of one cluster.
   * PostgreSQL takes one connection string.
   */
  readonly servers?: string | readonly string[];
  /**
   * An existing client or `pg.Pool`, or a list of `ioredis` clients for a quorum. The handle opens its own connections with the
   * client's addresses, credentials and options. It never changes or closes the client.
   */
  readonly client?: object | readonly object[];
  /**
   * The start of all keys, paths, channels and tables on the server. The handle needs no permission outside it.
   *
   * @default 'troupe:lock:' for Redis, '/troupe/lock' for ZooKeeper, 'troupe/lock/' for etcd, 'troupe_locks' for PostgreSQL
   */
  readonly prefix?: string;
  /** Passed to the backend's client, for example for TLS and credentials. */
  readonly clientOptions?: Readonly<Record<string, unknown>>;
  /**
   * Receives warnings about unsafe server settings, lost data and rejected renewals.
   *
   * @default a process warning of the type `TroupeLockWarning`
   */
  readonly onWarning?: (message: string) => void;
}

/** The status of an external server that has answered a request. */
export interface ServerStatus {
  readonly backend: ConnectOptions['backend'];
  /** The duration of that request, in milliseconds. */
  readonly latency: number;
}

interface BackendType {
  readonly prefix: string;
  open(settings: ExternalSettings): ExternalBackend | Promise<ExternalBackend>;
}

const BACKENDS: Readonly<Record<ConnectOptions['backend'], BackendType>> = {
  postgres: { prefix: 'troupe_locks', open: openPostgres },
  redis: { prefix: 'troupe:lock:', open: (settings) => openRedis(settings, false) },
  'redis-cluster': { prefix: 'troupe:lock:', open: (settings) => openRedis(settings, true) },
  zookeeper: { prefix: '/troupe/lock', open: openZooKeeper },
  etcd: { prefix: 'troupe/lock/', open: openEtcd },
};
const OPTIONS = [...HANDLE_OPTIONS, 'backend', 'servers', 'client', 'prefix', 'clientOptions', 'onWarning'];
/** How long `connect` waits for the settings of a server that hangs, while others have answered. */
const INSPECTION_MILLISECONDS = 500;
const PROBE_KEY = 'connect';

const wallClock = (): number => Date.now();
const emitWarning = (message: string): void => process.emitWarning(message, 'TroupeLockWarning');

/**
 * Connects to a lock server, and resolves once it has answered. The handle reconnects by itself. It needs no actor
 * system, and must be closed. Its `name` is the prefix. Its `status` has an entry for each Redis server, and one for a
 * whole cluster. Unsafe server settings are reported to `onWarning`.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_LOCK_CLIENT_MISSING, TROUPE_LOCK_UNAVAILABLE,
 * TROUPE_LOCK_ACCESS_DENIED, TROUPE_LOCK_BACKEND_MISMATCH
 * @example
 * ```ts
 * await using locks = await lock.connect({ backend: 'redis', servers: 'redis://127.0.0.1:6379' });
 * await using held = await locks.lock('nightly-report', { timeout: 5_000 });
 * ```
 */
export async function connect(options: ConnectOptions): Promise<Locks<ServerStatus>> {
  mustHaveOnly('lock.connect', options, OPTIONS);
  if (!Object.hasOwn(BACKENDS, options.backend))
    throw optionInvalid('backend', `one of ${Object.keys(BACKENDS).join(', ')}`, options.backend);
  const type = BACKENDS[options.backend];
  const { prefix = type.prefix, clientOptions = {}, onWarning = emitWarning } = options;
  checkText('prefix', prefix);
  if (options.backend === 'zookeeper' && !/^(\/(?!\.\.?(\/|$))[^/]+)+$/.test(prefix))
    throw optionInvalid('prefix', "an absolute ZooKeeper path, such as '/troupe/lock'", prefix);
  mustBeObject('clientOptions', clientOptions);
  if (typeof onWarning !== 'function') throw optionInvalid('onWarning', 'a function', onWarning);
  // A callback that throws must not interrupt the request that led to the warning.
  const warn = (message: string): void =>
    void Promise.resolve(message)
      .then(onWarning)
      .catch(() => emitWarning(message));
  const settings = settingsOf(options, `${hostname()}:${process.pid}`);
  const { requestTimeout, ttl } = settings;
  const handleId = randomBytes(12).toString('hex');
  const scheduler = new RealTime();
  const tokens = new TokenFloor(settings.minToken, wallClock, warn);
  const external = {
    ...targetOf(options),
    handleId,
    prefix,
    scheduler,
    requestTimeout,
    ttl,
    clientOptions,
    tokens,
    warn,
  };
  let backend: ExternalBackend;
  try {
    backend = await type.open(external);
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
  const { servers } = backend;
  const deadlines = { after: (timeout: number, fire: () => void) => afterDeadline(scheduler, timeout, fire) };
  const status = (limits: RequestOptions) =>
    memberStatuses(deadlines, servers.keys(), limits, async (name, timeout) => ({
      backend: options.backend,
      latency: await probe(scheduler, servers.get(name) as LockBackend, timeout),
    }));
  const locks = new Locks(lifetime, { backend, scheduler, wallClock, warn, status }, settings, handleId);
  try {
    await locks.isLocked(PROBE_KEY);
    await inspect(scheduler, backend, warn);
    return locks;
  } catch (error) {
    await locks.close();
    throw cannotConnect(options.backend, requestTimeout, error as TroupeError);
  }
}

/** Resolves with the duration of one request. */
function probe(scheduler: RealTime, server: LockBackend, timeout: number): Promise<number> {
  const begin = scheduler.now();
  return new Promise((resolve, reject) => {
    const cancel = afterRunning(scheduler, timeout, () =>
      reject(new Error(`The server did not answer within ${timeout} ms.`)),
    );
    server.info('status', (result) => {
      cancel();
      if (result.kind === 'failed') reject(result.error);
      else resolve(scheduler.now() - begin);
    });
  });
}

/** Rejects only with a permanent error. */
async function inspect(scheduler: RealTime, backend: ExternalBackend, warn: ExternalSettings['warn']): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  let fail: (error: TroupeError) => void = reject;
  const cancel = afterRunning(scheduler, INSPECTION_MILLISECONDS, () => {
    fail = ({ message }) => warn(message);
    resolve(undefined);
  });
  backend.inspect().then(resolve, (error: unknown) => (isPermanent(error) ? fail(error) : resolve(undefined)));
  await promise.finally(cancel);
}

function cannotConnect(backend: string, requestTimeout: number, error: TroupeError): TroupeError {
  const { code, cause } = error;
  const why = cause instanceof Error ? ` (${cause.message})` : '';
  const message = isPermanent(error)
    ? `Cannot connect to ${backend}. ${error.message.replace(`Cannot read the lock '${PROBE_KEY}'. `, '')}`
    : `Cannot connect to ${backend}: no answer within ${requestTimeout} ms${why}. Check 'servers', and that the server is running.`;
  return new TroupeError(code, message, { cause, data: { backend } });
}

function targetOf({ servers, client }: ConnectOptions): Pick<ExternalSettings, 'addresses' | 'clients'> {
  if (client !== undefined) {
    if (servers !== undefined) throw optionInvalid('servers', "omitted when 'client' is given", servers);
    const clients: readonly object[] = Array.isArray(client) ? client : [client];
    if (clients.length === 0) throw optionInvalid('client', 'a client or a list of clients', client);
    for (const each of clients) mustBeObject('client', each);
    return { addresses: [], clients };
  }
  const addresses = typeof servers === 'string' ? [servers] : servers;
  if (!Array.isArray(addresses) || addresses.length === 0)
    throw optionInvalid('servers', 'an address or a list of addresses', servers);
  for (const address of addresses) checkText('each address in servers', address);
  // A server that is listed twice would count twice toward a quorum.
  if (new Set(addresses).size < addresses.length) throw optionInvalid('servers', 'distinct addresses', servers);
  return { addresses, clients: [] };
}
