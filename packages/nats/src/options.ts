/** The options of `nats`, and their validation. */

import { actorError, mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';

/** How to verify the servers, and the client certificate for mutual TLS. Each file has the PEM format. */
export interface NatsTlsOptions {
  /** The path of the certificate authority. By default, the authorities that Node.js trusts are used. */
  readonly caFile?: string;
  /** The path of the client certificate. */
  readonly certFile?: string;
  /** The path of the client certificate's private key. */
  readonly keyFile?: string;
}

/** How to reach a cluster. Give at most one of `token`, `user` with `pass`, `nkey` and `credsFile`. */
export interface NatsConnectionOptions {
  /** The addresses of the NATS servers, as `host:port`. An address that starts with `tls://` requires TLS. */
  readonly servers: string | readonly string[];
  /** The name of the cluster, up to 64 bytes. Several clusters can share NATS servers. */
  readonly name: string;
  /** A NATS authentication token. */
  readonly token?: string;
  /** A NATS user name. */
  readonly user?: string;
  /** The password of `user`. */
  readonly pass?: string;
  /** The seed of a NATS user's nkey, which starts with `SU`. */
  readonly nkey?: string;
  /** The path of a NATS credentials file, with a user JWT and its nkey. It is read again for each connection. */
  readonly credsFile?: string;
  /** Requires TLS. Without this option, TLS is used only if the server offers it. */
  readonly tls?: true | NatsTlsOptions;
  /**
   * Whether to also connect to the servers that the listed ones advertise.
   *
   * @default true
   */
  readonly discoverServers?: boolean;
  /** The JetStream domain that stores the views, such as that of the hub if the servers are leaf nodes. */
  readonly jetStreamDomain?: string;
  /**
   * How long to wait for a server that does not respond, and again for the first view, in milliseconds.
   *
   * @default 10000
   */
  readonly connectTimeout?: number;
}

/** Options of `nats`. All processes of a cluster should have the same timeouts. */
export interface NatsOptions extends NatsConnectionOptions {
  /** The name of this process, up to 64 bytes. No other running process of the cluster may have it. */
  readonly process: string;
  /** The version of the application, which `system.cluster` and `troupe cluster status` show. */
  readonly version?: string | number;
  /**
   * How long a node of another process may be unresponsive before it is declared down, in milliseconds.
   *
   * @default 5000
   */
  readonly peerTimeout?: number;
  /**
   * How long a process may miss heartbeats before it is evicted from the view, in milliseconds. Each process sends ten
   * heartbeats in this time.
   *
   * @default 10000
   */
  readonly evictAfter?: number;
  /**
   * The number of JetStream replicas of the view log, from 1 to 5. It applies when the first process creates the log.
   *
   * @default 3 if the servers form a NATS cluster, and otherwise 1
   */
  readonly replicas?: number;
}

/** Validated options. They are plain data, so that worker threads can receive them. */
export interface Settings extends NatsOptions {
  readonly servers: readonly string[];
  readonly version: string;
  readonly connectTimeout: number;
  readonly peerTimeout: number;
  readonly evictAfter: number;
}

const NAME_BYTES_MAX = 64;
const TIMEOUTS = { connectTimeout: 10_000, peerTimeout: 5_000, evictAfter: 10_000 } as const;
const TIMEOUT_MIN = 100;
const TIMEOUT_MAX = 2 ** 31 - 1;
const CREDENTIALS = ['token', 'user', 'pass', 'nkey', 'credsFile'] as const;
const OTHERS = ['servers', 'name', 'process', 'version', 'tls', 'discoverServers', 'jetStreamDomain', 'replicas'];
const ADDRESS = /^(?:(?:nats|tls):\/\/)?(?:[\w.-]+|\[[\da-f:.]+\])(?::\d{1,5})?$/i;

/** Returns whether a value can name a cluster, a process or a node. Names are printed, so they are plain text. */
export function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[^\p{Cc}\p{Cs}]+$/u.test(value) && Buffer.byteLength(value) <= NAME_BYTES_MAX;
}

/** @throws TROUPE_OPTION_INVALID */
export function settingsOf(options: NatsOptions): Settings {
  // A string in place of the options is probably a URL, which may contain a password.
  if (typeof options === 'string') throw invalidSecret('the options of nats', 'an object');
  mustHaveOnly('nats', options, [...OTHERS, ...CREDENTIALS, ...Object.keys(TIMEOUTS)]);
  const { name, process, version = '', replicas, discoverServers, jetStreamDomain } = options;
  const text = `1 to ${NAME_BYTES_MAX} bytes of text without control characters`;
  if (!isName(name)) throw optionInvalid('the cluster name', text, name);
  if (!isName(process)) throw optionInvalid('the process name', text, process);
  if (version !== '' && typeof version !== 'number' && !isName(version)) throw optionInvalid('version', text, version);
  if (replicas !== undefined && ![1, 2, 3, 4, 5].includes(replicas))
    throw optionInvalid('replicas', 'an integer from 1 to 5', replicas);
  if (discoverServers !== undefined && typeof discoverServers !== 'boolean')
    throw optionInvalid('discoverServers', 'true or false', discoverServers);
  if (jetStreamDomain !== undefined && !(isName(jetStreamDomain) && /^[^\s.*>]+$/.test(jetStreamDomain)))
    throw optionInvalid('jetStreamDomain', 'a name without spaces, dots and wildcards', jetStreamDomain);
  checkCredentials(options);
  const timeout = (option: keyof typeof TIMEOUTS): number => {
    const value = options[option] ?? TIMEOUTS[option];
    if (typeof value === 'number' && value >= TIMEOUT_MIN && value <= TIMEOUT_MAX) return value;
    throw optionInvalid(option, `from ${TIMEOUT_MIN} to ${TIMEOUT_MAX} ms`, value);
  };
  return {
    ...options,
    servers: serversOf(options.servers),
    version: String(version),
    connectTimeout: timeout('connectTimeout'),
    peerTimeout: timeout('peerTimeout'),
    evictAfter: timeout('evictAfter'),
  };
}

function serversOf(servers: unknown): string[] {
  const list: unknown = typeof servers === 'string' ? servers.split(',').map((server) => server.trim()) : servers;
  if (Array.isArray(list) && list.length > 0 && list.every((each) => typeof each === 'string' && ADDRESS.test(each)))
    return [...list];
  throw invalidSecret('servers', 'one or more addresses such as nats://host:4222, without credentials');
}

function checkCredentials(options: NatsOptions): void {
  const given = CREDENTIALS.filter((name) => options[name] !== undefined);
  for (const name of given)
    if (typeof options[name] !== 'string' || options[name] === '') throw invalidSecret(name, 'a non-empty string');
  if (!['', 'token', 'user,pass', 'nkey', 'credsFile'].includes(given.join()))
    throw optionInvalid('the credentials', 'one of token, user with pass, nkey and credsFile', given.join(' with '));
  const { tls } = options;
  if (tls === undefined || tls === true) return;
  if (typeof tls === 'string') throw invalidSecret('tls', 'true or an object');
  mustBeObject('tls', tls);
  mustHaveOnly('tls', tls, ['caFile', 'certFile', 'keyFile']);
  for (const [name, path] of Object.entries(tls))
    if (path !== undefined && (typeof path !== 'string' || path.includes('\n')))
      throw invalidSecret(`tls.${name}`, 'a path');
}

/** Like `optionInvalid`, but does not show the value. */
function invalidSecret(option: string, expected: string): Error {
  return actorError('TROUPE_OPTION_INVALID', `Expected ${option} to be ${expected}.`, { option, expected });
}
