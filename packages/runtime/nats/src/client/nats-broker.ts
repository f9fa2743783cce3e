/**
 * The broker interface on the NATS client. This folder is the only part of the cluster that uses real time, randomness
 * and sockets. The client's errors become Troupe's without revealing credentials.
 */

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Authenticator, NodeConnectionOptions } from '@nats-io/transport-node';
import {
  type Broker,
  type BrokerConnection,
  type BrokerConnectOptions,
  ConnectionTiming,
  plainError,
} from '@troupe/actors';
import { clusterError, subjectsOf } from '@troupe/cluster/internal';
import { keepTextOutOfCode } from '@troupe/codec';
import { decodeText } from '@troupe/protocol/internal';
import type { NatsSettings } from '../options.ts';
import { CLIENT_PING_INTERVAL, monitor } from './connection-monitor.ts';
import { ClientConnection } from './nats-connection.ts';

type Client = typeof import('./core-library.ts');

/** The pause between two attempts to open the first connection. */
const RETRY_DELAY_MS = 50;

/** Returns the broker that consists of the NATS servers in the settings. */
export function natsBroker(settings: NatsSettings): Broker {
  return {
    connect: (options) => openConnection(settings, options),
    newId: (bytes) => randomBytes(bytes).toString('hex'),
  };
}

async function openConnection(settings: NatsSettings, connectOptions: BrokerConnectOptions): Promise<BrokerConnection> {
  // This precedes the first await, because another thread may forward a value from the network before then.
  keepTextOutOfCode();
  const client = await import('./core-library.ts');
  const { servers, token, user, pass } = settings;
  const { label, connectTimeout } = connectOptions;
  const timing = new ConnectionTiming(connectOptions);
  const tls = settings.tls ?? servers.some((server) => /^tls:/i.test(server));
  const authenticator = authenticatorOf(client, settings);
  const options: NodeConnectionOptions = {
    servers: [...servers],
    name: label,
    inboxPrefix: subjectsOf(settings.name).inbox,
    noEcho: true,
    noAsyncTraces: true,
    ignoreClusterUpdates: settings.discoverServers === false,
    pingInterval: CLIENT_PING_INTERVAL,
    maxReconnectAttempts: -1,
    // A credentials file may be replaced with a valid one.
    ignoreAuthErrorAbort: true,
    ...(token !== undefined && { token }),
    ...(user !== undefined && pass !== undefined && { user, pass }),
    ...(authenticator && { authenticator }),
    ...(tls && { tls: tls === true ? {} : tls }),
  };
  const start = performance.now();
  const until = start + connectTimeout;
  for (;;) {
    const now = performance.now();
    // Giving up early serves only to try another server.
    const timeout = servers.length === 1 ? Math.max(1, until - now) : timing.handshakeTimeout(now - start);
    try {
      const connection = await client.connect({ ...options, timeout });
      // The client forgets a server that is down during the first connect, unless another server advertises it later.
      if (!connection.getServers().some(({ gossiped }) => gossiped)) connection.setServers([...servers]);
      monitor(connection, connectOptions, timing);
      return new ClientConnection(connection, connectOptions, (error) => permissionError(client, error, settings));
    } catch (error) {
      const isInconclusive = error instanceof client.TimeoutError || isReset(error);
      if (!isInconclusive || performance.now() >= until) throw connectError(client, error, servers, connectTimeout);
      await sleep(RETRY_DELAY_MS);
    }
  }
}

/**
 * A reset can hide the server's reason, so it is worth another attempt:
 * 1. In TLS 1.3 the client finishes its handshake and sends CONNECT before the server checks the client's certificate.
 * 2. The server sends an alert and closes the socket with CONNECT unread, which resets the connection.
 * 3. The client may see the reset before it reads the alert.
 */
function isReset(error: unknown): boolean {
  return /\b(ECONNRESET|EPIPE)\b/.test(plainError(error).message);
}

/** @throws TROUPE_CLUSTER_AUTH */
function authenticatorOf(client: Client, { nkey, credsFile }: NatsSettings): Authenticator | undefined {
  if (nkey === undefined && credsFile === undefined) return undefined;
  let lastValid: Authenticator | undefined;
  // The client closes permanently if an authenticator throws.
  const authenticator: Authenticator = (nonce) => {
    try {
      const current =
        credsFile === undefined
          ? client.nkeyAuthenticator(Buffer.from(nkey as string))
          : client.credsAuthenticator(readCreds(credsFile));
      const credentials = current(nonce);
      lastValid = current;
      return credentials;
    } catch {
      // The file may be missing or incomplete while it is being replaced.
      if (lastValid !== undefined) return lastValid(nonce);
      // The option is not shown, because it may hold the file's content by mistake.
      const problem =
        nkey === undefined ? 'credsFile is not the path of a readable credentials file' : 'nkey is not a valid seed';
      throw clusterError('TROUPE_CLUSTER_AUTH', `Cannot connect to NATS: ${problem}.`);
    }
  };
  authenticator('check');
  return authenticator;
}

/** The client's parser accepts only Unix line ends, and needs one after the last line. */
const readCreds = (path: string): Uint8Array =>
  Buffer.from(`${decodeText(readFileSync(path)).replaceAll('\r\n', '\n')}\n`);

function permissionError(client: Client, error: unknown, { name }: NatsSettings): Error | undefined {
  if (!(error instanceof client.PermissionViolationError)) return undefined;
  return clusterError(
    'TROUPE_CLUSTER_AUTH',
    `The NATS user may not use the subjects of cluster '${name}'. Allow it to publish and subscribe to '${subjectsOf(name).prefix}.>'.`,
  );
}

function connectError(client: Client, error: unknown, servers: readonly string[], connectTimeout: number): Error {
  const { message } = plainError(error);
  const failure = (code: 'TROUPE_CLUSTER_AUTH' | 'TROUPE_CLUSTER_UNREACHABLE', why: string): Error =>
    clusterError(code, `Cannot connect to NATS at ${servers.join(', ')}: ${why}.`, { servers });
  if (error instanceof client.AuthorizationError || error instanceof client.UserAuthenticationExpiredError)
    return failure(
      'TROUPE_CLUSTER_AUTH',
      'the credentials were rejected. Check token, user and pass, nkey or credsFile',
    );
  if (/tls|ssl|cert|doesn't exist/i.test(message))
    return failure('TROUPE_CLUSTER_AUTH', `TLS failed (${message}). Check the tls option and the server's certificate`);
  if (isReset(error))
    return failure(
      'TROUPE_CLUSTER_UNREACHABLE',
      'the server reset the connection. Check its log, and the tls option if it requires a client certificate',
    );
  const why =
    error instanceof client.TimeoutError
      ? `no response within ${connectTimeout} ms`
      : message || 'the connection was closed';
  return failure('TROUPE_CLUSTER_UNREACHABLE', `${why}. Check that nats-server is running and reachable`);
}
