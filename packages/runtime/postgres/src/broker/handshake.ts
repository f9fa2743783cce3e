/** Opens one connection, checks that it can carry a cluster, and explains a failure without revealing credentials. */

import { randomBytes } from 'node:crypto';
import { actorError, plainError } from '@troupe/actors';
import { clusterError, invalidSecret } from '@troupe/cluster/internal';
import { isTroupeError } from '@troupe/protocol';
import type { Client } from 'pg';
import { withPasswordFunction } from '../options.ts';
import { queryOn } from '../values.ts';
import { withDeadline } from './deadline.ts';
import { copyOf } from './options.ts';
import * as sql from './statements.ts';

export interface Target {
  /** The options of `pg.Client`. */
  readonly client: object;
  /** Whether missing tables are created. @default true */
  readonly mayCreate?: boolean;
}

export interface Handshake {
  readonly client: Client;
  readonly key: Buffer;
  /** Differs between two servers, and between two runs of one. */
  readonly serverId: string;
}

/** How long a committed notification may take to pass through a pooler, in milliseconds. */
const PROBE_TIMEOUT = 2_000;
const [TOO_MANY_CONNECTIONS, STARTING_UP, NO_PRIVILEGE, READ_ONLY] = ['53300', '57P03', '42501', '25006'];
const TRANSIENT = new Set<unknown>([TOO_MANY_CONNECTIONS, STARTING_UP, 'ECONNRESET', 'EPIPE']);
const REMEDIES: Readonly<Record<string, string>> = {
  [TOO_MANY_CONNECTIONS]:
    'Each of the first nine threads needs one connection. Raise max_connections, or lower the nodes option',
  [NO_PRIVILEGE]: `The role must be able to create tables, or to read ${sql.KEY_TABLE} and write ${sql.VIEWS_TABLE}`,
  [READ_ONLY]: 'Connect to the primary server',
};

export const addressOf = ({ host, port }: Client): string => `${host}:${port}`;

/** Closes a connection without waiting for a server that may be unreachable. */
export function disconnect(client: Client): void {
  client.end().catch(() => {});
  client.connection.stream.destroy();
}

/** Returns whether an error of `handshake` may pass within seconds. */
export const isTransient = (error: unknown): boolean => isTroupeError(error) && TRANSIENT.has(error.data['reason']);

/** @throws (rejects) TROUPE_CLUSTER_UNREACHABLE, TROUPE_CLUSTER_AUTH, TROUPE_CLUSTER_VERSION, TROUPE_OPTION_INVALID */
export async function handshake(
  target: Target,
  label: string,
  timeout: number,
  signal: AbortSignal,
): Promise<Handshake> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw actorError('TROUPE_MODULE_LOAD', 'Cannot load the pg package. Run npm install pg.', {}, cause);
  });
  signal.throwIfAborted();
  const temporary = new Set<Client>();
  const newClient = (): Client => {
    try {
      const client = new pg.Client(withPasswordFunction(pg.Client, copyOf(target.client))).on('error', () => {});
      temporary.add(client);
      return client;
    } catch {
      throw invalidSecret('connectionString', 'a URL such as postgres://user@host/database, with readable TLS files');
    }
  };
  const client = newClient();
  const cancel = (): void => void client.connection.stream.destroy();
  signal.addEventListener('abort', cancel);
  try {
    const result = await withDeadline(setUp(client, newClient, target, label), timeout);
    temporary.delete(client);
    return result;
  } catch (error) {
    throw isTroupeError(error) ? error : connectError(addressOf(client), error);
  } finally {
    signal.removeEventListener('abort', cancel);
    for (const each of temporary) disconnect(each);
  }
}

async function setUp(
  client: Client,
  newClient: () => Client,
  { mayCreate = true }: Target,
  label: string,
): Promise<Handshake> {
  await client.connect();
  type Identity = { readonly pid: number; readonly started: string; readonly hasTables: boolean };
  const [{ pid, started, hasTables }] = (await queryOn<Identity>(client, sql.IDENTIFY)) as [Identity];
  // A pooler reports a process id of its own. This check comes first, so that no setting leaks to its other clients.
  if (pid !== (client as { readonly processID?: number }).processID && !(await canListen(client, newClient())))
    throw actorError(
      'TROUPE_OPTION_INVALID',
      `LISTEN does not work through ${addressOf(client)}, which seems to be a pooler in transaction mode, such as PgBouncer. Set connectionString in postgres() to a direct connection, or to a pooler in session mode. The storage option can keep using this pooler.`,
      { option: 'connectionString' },
    );
  await queryOn(client, sql.SET_UP, [label]);
  if (!hasTables && !mayCreate)
    throw clusterError(
      'TROUPE_CLUSTER_UNREACHABLE',
      `No cluster has used the database '${client.database}' at ${addressOf(client)}. Check the connection string and the search_path.`,
    );
  if (!hasTables) await queryOn(client, sql.CREATE);
  return { client, key: (await readState(client)).key, serverId: started };
}

/** @throws (rejects) if the server cannot carry the cluster */
export async function readState(client: Client): Promise<sql.ServerState> {
  const [state] = await queryOn<sql.ServerState>(client, sql.READ_STATE);
  if (state === undefined)
    throw clusterError(
      'TROUPE_CLUSTER_AUTH',
      `The table ${sql.KEY_TABLE} is empty. Drop it, and Troupe creates a new key.`,
    );
  if (state.format !== sql.FORMAT)
    throw clusterError(
      'TROUPE_CLUSTER_VERSION',
      `The table ${sql.KEY_TABLE} has format ${state.format}, but this release reads format ${sql.FORMAT}. Upgrade Troupe.`,
    );
  if (state.isReadOnly) throw Object.assign(new Error('the server is read-only'), { code: READ_ONLY });
  return state;
}

/** Returns whether an idle client receives another's notification. A pooler in transaction mode drops or misroutes it. */
async function canListen(client: Client, other: Client): Promise<boolean> {
  const probe = `troupe_probe_${randomBytes(8).toString('hex')}`;
  const receiver = new Promise<Client>((resolve) => {
    for (const each of [client, other]) each.on('notification', ({ channel }) => channel === probe && resolve(each));
  });
  await other.connect();
  await client.query(`LISTEN ${probe}`);
  await other.query(`NOTIFY ${probe}`);
  const hasReceived = (await withDeadline(receiver, PROBE_TIMEOUT).catch(() => undefined)) === client;
  await client.removeAllListeners('notification').query(`UNLISTEN ${probe}`);
  return hasReceived;
}

function connectError(server: string, error: unknown): Error {
  const { code = '', syscall } = error as NodeJS.ErrnoException;
  const { message } = plainError(error);
  const isAuth =
    code.startsWith('28') || code === NO_PRIVILEGE || (!syscall && /SSL|SASL|certificate|password/.test(message));
  const remedy =
    REMEDIES[code] ?? (isAuth ? 'Check the credentials and the ssl option' : 'Check connectionString and the server');
  return clusterError(
    isAuth ? 'TROUPE_CLUSTER_AUTH' : 'TROUPE_CLUSTER_UNREACHABLE',
    `Cannot connect to PostgreSQL at ${server}: ${message || code}. ${remedy}.`,
    { servers: [server], reason: code },
  );
}
