/** The options that a cluster has on every broker, and their validation. */

import { actorError, type ClusterRole, optionInvalid } from '@troupe/actors';

/** The options for reaching a cluster, on any broker. */
export interface ClusterAccessOptions {
  /** The name of the cluster, up to 64 bytes. Several clusters can share a broker. */
  readonly name: string;
  /**
   * How long to wait for a server that does not respond, and again for the first view, in milliseconds.
   *
   * @default 10000
   */
  readonly connectTimeout?: number;
}

/** The options of a process, on any broker. All processes of a cluster should have the same timeouts. */
export interface ClusterProcessOptions {
  /**
   * The name of this process, up to 64 bytes. No other running process of the cluster may have it. Only a process that a
   * service lists in `processes` needs a stable name.
   *
   * @default the host name and a random suffix
   */
  readonly process?: string;
  /**
   * A `client` calls entities, queues and workflows, but hosts none of their shards. Use it for web replicas and scripts.
   *
   * @default 'host'
   */
  readonly role?: ClusterRole;
  /**
   * Whether this process takes part in `system.snapshot({ cluster: true })`. Every process of the cluster can then read
   * the state and the messages of all its actors, including those that are not listed in `definitions`.
   *
   * @default false
   */
  readonly snapshots?: boolean;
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
}

/** Validated options. They are plain data, so that worker threads can receive them. */
export interface Settings extends Required<ClusterAccessOptions & ClusterProcessOptions> {
  /** Empty until a name has been generated, if the options have none. */
  readonly process: string;
  readonly version: string;
  /** What logs and health reports call the broker, and the part of it that stores the views. */
  readonly broker: { readonly name: string; readonly viewStore: string };
  /** The worker nodes with a higher index share the connection of the main node. @default Infinity */
  readonly workerConnectionsMax?: number;
  /** Where the broker stores the views, if it has a choice. */
  readonly streams?: { readonly replicas: number | undefined; readonly domain: string | undefined };
}

const NAME_BYTES_MAX = 64;
const TIMEOUTS = { connectTimeout: 10_000, peerTimeout: 5_000, evictAfter: 10_000 } as const;
const TIMEOUT_MIN = 100;
const TIMEOUT_MAX = 2 ** 31 - 1;

/** The names of the options that `clusterSettings` reads. */
export const CLUSTER_OPTIONS: readonly string[] = [
  'name',
  'process',
  'role',
  'snapshots',
  'version',
  ...Object.keys(TIMEOUTS),
];

/** Returns whether a value can name a cluster, a process or a node. Names are printed, so they are plain text. */
export function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[^\p{Cc}\p{Cs}]+$/u.test(value) && Buffer.byteLength(value) <= NAME_BYTES_MAX;
}

/** Validates the common options, and fills in their defaults. @throws TROUPE_OPTION_INVALID */
export function clusterSettings(
  options: ClusterAccessOptions & ClusterProcessOptions,
  broker: Settings['broker'],
): Settings {
  const { name, process, role = 'host', snapshots = false, version = '' } = options;
  const text = `1 to ${NAME_BYTES_MAX} bytes of text without control characters`;
  if (!isName(name)) throw optionInvalid('the cluster name', text, name);
  if (process !== undefined && !isName(process)) throw optionInvalid('the process name', text, process);
  if (version !== '' && typeof version !== 'number' && !isName(version)) throw optionInvalid('version', text, version);
  if (role !== 'host' && role !== 'client') throw optionInvalid('role', "'host' or 'client'", role);
  if (typeof snapshots !== 'boolean') throw optionInvalid('snapshots', 'true or false', snapshots);
  const timeout = (option: keyof typeof TIMEOUTS): number => {
    const value = options[option] ?? TIMEOUTS[option];
    if (typeof value === 'number' && value >= TIMEOUT_MIN && value <= TIMEOUT_MAX) return value;
    throw optionInvalid(option, `from ${TIMEOUT_MIN} to ${TIMEOUT_MAX} ms`, value);
  };
  return {
    broker,
    name,
    process: process ?? '',
    role,
    snapshots,
    version: String(version),
    connectTimeout: timeout('connectTimeout'),
    peerTimeout: timeout('peerTimeout'),
    evictAfter: timeout('evictAfter'),
  };
}

/** Like `optionInvalid`, but does not show the value. */
export function invalidSecret(option: string, expected: string): Error {
  return actorError('TROUPE_OPTION_INVALID', `Expected ${option} to be ${expected}.`, { option, expected });
}
