/** Creates the ZooKeeper clients of a handle, from addresses or as copies of the caller's client. */
import { optionInvalid } from '@troupe/actors';
import { mustBeInteger } from '@troupe/service-kit';
import { clientMissing, type ExternalSettings, soleClient } from './external.ts';
import type { ZooKeeperClient } from './zookeeper-session.ts';

/** The protocol has 32 bits for the session timeout. */
const SESSION_TIMEOUT_MAX = 2 ** 31 - 1;
const PORT_MAX = 65_535;
const SPIN_MILLISECONDS = 200;

/** One ensemble. */
export interface ZooKeeperTarget {
  readonly name: string;
  /** Returns a client for a new session, which has not connected yet. */
  open(): ZooKeeperClient;
}

/** @throws (rejects) TROUPE_LOCK_CLIENT_MISSING, TROUPE_OPTION_INVALID */
export async function zooKeeperTarget(settings: ExternalSettings, sessionTimeout: number): Promise<ZooKeeperTarget> {
  const copied = soleClient<ZooKeeperClient>(settings, 'node-zookeeper-client', 'connectionManager')?.connectionManager;
  let zookeeper: { createClient(servers: string, options: object): ZooKeeperClient };
  try {
    zookeeper = (await import('node-zookeeper-client')).default as never;
  } catch (error) {
    throw clientMissing('node-zookeeper-client', error);
  }
  const { auth, ...given } = settings.clientOptions;
  const defaults = { sessionTimeout: Math.min(sessionTimeout, SESSION_TIMEOUT_MAX), spinDelay: SPIN_MILLISECONDS };
  // The client's own retries could create a node twice.
  const options = { ...defaults, ...given, retries: 0 };
  const name =
    copied === undefined
      ? settings.addresses.join()
      : `${copied.servers.map(({ host, port }) => `${host}:${port}`).join()}${copied.chrootPath ?? ''}`;
  // The client would throw these errors outside any call, and end the process.
  mustBeInteger('clientOptions.sessionTimeout', options.sessionTimeout, 1, SESSION_TIMEOUT_MAX);
  const { servers } = zookeeper.createClient(name, options).connectionManager;
  if (!servers.every(({ port }) => /^\d+$/.test(`${port}`.trim()) && Number(port) <= PORT_MAX))
    throw optionInvalid('servers', 'host:port addresses, with an optional chroot after the last', name);
  const credentials = auth === undefined ? (copied?.credentials ?? []) : [digestOf(auth)];
  return {
    name,
    open() {
      const client = zookeeper.createClient(name, options);
      for (const credential of credentials) client.addAuthInfo(credential.scheme, credential.auth);
      return client;
    },
  };
}

function digestOf(auth: unknown): { scheme: string; auth: Buffer } {
  const { username, password } = (auth ?? {}) as Record<string, unknown>;
  if (typeof username !== 'string' || typeof password !== 'string')
    throw optionInvalid('clientOptions.auth', '{ username, password }', typeof auth);
  return { scheme: 'digest', auth: Buffer.from(`${username}:${password}`) };
}
