/** The options of `nats`, and their validation. */

import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import {
  CLUSTER_OPTIONS,
  type ClusterAccessOptions,
  type ClusterProcessOptions,
  clusterSettings,
  invalidSecret,
  isName,
  type Settings,
} from '@troupe/cluster/internal';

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
export interface NatsConnectionOptions extends ClusterAccessOptions {
  /** The addresses of the NATS servers, as `host:port`. An address that starts with `tls://` requires TLS. */
  readonly servers: string | readonly string[];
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
}

/** Options of `nats`. All processes of a cluster should have the same timeouts. */
export interface NatsOptions extends NatsConnectionOptions, ClusterProcessOptions {
  /** The name of this process, up to 64 bytes. No other running process of the cluster may have it. */
  readonly process: string;
  /**
   * The number of JetStream replicas of the view log, from 1 to 5. It applies when the first process creates the log.
   *
   * @default 3 if the JetStream servers form a NATS cluster, and otherwise 1
   */
  readonly replicas?: number;
}

/** Validated options. They are plain data, so that worker threads can receive them. */
export interface NatsSettings extends Settings, Omit<NatsOptions, keyof Settings> {
  readonly servers: readonly string[];
}

const CREDENTIALS = ['token', 'user', 'pass', 'nkey', 'credsFile'] as const;
const OTHERS = ['servers', 'tls', 'discoverServers', 'jetStreamDomain', 'replicas'];
const ADDRESS = /^(?:(?:nats|tls):\/\/)?(?:[\w.-]+|\[[\da-f:.]+\])(?::\d{1,5})?$/i;

/** @throws TROUPE_OPTION_INVALID */
export function settingsOf(options: Omit<NatsOptions, 'process'> & ClusterProcessOptions): NatsSettings {
  // A string in place of the options is probably a URL, which may contain a password.
  if (typeof options === 'string') throw invalidSecret('the options of nats', 'an object');
  mustHaveOnly('nats', options, [...OTHERS, ...CREDENTIALS, ...CLUSTER_OPTIONS]);
  const { replicas, discoverServers, jetStreamDomain } = options;
  const common = clusterSettings(options, { name: 'NATS', viewStore: 'JetStream' });
  if (replicas !== undefined && ![1, 2, 3, 4, 5].includes(replicas))
    throw optionInvalid('replicas', 'an integer from 1 to 5', replicas);
  if (discoverServers !== undefined && typeof discoverServers !== 'boolean')
    throw optionInvalid('discoverServers', 'true or false', discoverServers);
  if (jetStreamDomain !== undefined && !(isName(jetStreamDomain) && /^[^\s.*>]+$/.test(jetStreamDomain)))
    throw optionInvalid('jetStreamDomain', 'a name without spaces, dots and wildcards', jetStreamDomain);
  checkCredentials(options);
  return {
    ...options,
    ...common,
    servers: serversOf(options.servers),
    streams: { replicas, domain: jetStreamDomain },
  };
}

function serversOf(servers: unknown): string[] {
  const list: unknown = typeof servers === 'string' ? servers.split(',').map((server) => server.trim()) : servers;
  if (Array.isArray(list) && list.length > 0 && list.every((each) => typeof each === 'string' && ADDRESS.test(each)))
    return [...list];
  throw invalidSecret('servers', 'one or more addresses such as nats://host:4222, without credentials');
}

function checkCredentials(options: NatsConnectionOptions): void {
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
