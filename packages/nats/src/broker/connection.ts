/** Opens connections to NATS, and turns the client's errors into Troupe's without revealing credentials. */

import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import * as client from '@nats-io/transport-node';
import { plainError } from '@troupe/actors';
import { clusterError } from '../errors.ts';
import type { Settings } from '../options.ts';
import { subjectsOf } from './subjects.ts';

/** The pause between two attempts to open the first connection. */
const RETRY_DELAY_MS = 50;

/**
 * Connects to one of the servers. The connection then reconnects forever, and leaves an unresponsive server well within
 * `peerTimeout`.
 *
 * @param label Names the connection in the server's monitoring.
 * @throws (rejects) TROUPE_CLUSTER_UNREACHABLE, TROUPE_CLUSTER_AUTH
 */
export async function openConnection(settings: Settings, label: string): Promise<client.NatsConnection> {
  const { servers, connectTimeout, peerTimeout, token, user, pass } = settings;
  const tls = settings.tls ?? servers.some((server) => /^tls:/i.test(server));
  const authenticator = authenticatorOf(settings);
  const options: client.NodeConnectionOptions = {
    servers: [...servers],
    name: label,
    inboxPrefix: subjectsOf(settings.name).inbox,
    noEcho: true,
    noAsyncTraces: true,
    ignoreClusterUpdates: settings.discoverServers === false,
    timeout: Math.min(connectTimeout, Math.max(500, peerTimeout / 4)),
    pingInterval: Math.max(100, peerTimeout / 10),
    maxPingOut: 2,
    maxReconnectAttempts: -1,
    reconnectTimeWait: Math.min(250, peerTimeout / 10),
    reconnectJitter: 50,
    reconnectJitterTLS: 100,
    // A credentials file may be replaced with a valid one.
    ignoreAuthErrorAbort: true,
    ...(token !== undefined && { token }),
    ...(user !== undefined && pass !== undefined && { user, pass }),
    ...(authenticator && { authenticator }),
    ...(tls && { tls: tls === true ? {} : tls }),
  };
  const until = performance.now() + connectTimeout;
  for (;;) {
    try {
      return await client.connect(options);
    } catch (error) {
      const isInconclusive = error instanceof client.TimeoutError || isReset(error);
      if (!isInconclusive || performance.now() >= until) throw connectError(error, settings);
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
function authenticatorOf({ nkey, credsFile }: Settings): client.Authenticator | undefined {
  if (nkey === undefined && credsFile === undefined) return undefined;
  let content: Uint8Array = Buffer.from(nkey ?? '');
  const readCreds = (): Uint8Array => {
    try {
      content = readFileSync(credsFile as string);
    } catch {
      // Keep the last content while the file is being replaced. The first read is checked below.
    }
    return content;
  };
  const authenticator = nkey === undefined ? client.credsAuthenticator(readCreds) : client.nkeyAuthenticator(content);
  try {
    authenticator('check');
    return authenticator;
  } catch {
    // The option is not shown, because it may hold the file's content by mistake.
    const problem =
      nkey === undefined ? 'credsFile is not the path of a readable credentials file' : 'nkey is not a valid seed';
    throw clusterError('TROUPE_CLUSTER_AUTH', `Cannot connect to NATS: ${problem}.`);
  }
}

function connectError(error: unknown, { servers, connectTimeout }: Settings): Error {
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
