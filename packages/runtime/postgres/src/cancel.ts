/** Ends the statement of a connection that has timed out. Closing the socket does not stop a backend that is waiting. */

import type { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { clearTimeout, setTimeout } from 'node:timers';
import type { PostgresClient } from './options.ts';

/** How long the request may take, in milliseconds. */
const CANCEL_TIMEOUT = 1_000;

/** The parts of `pg` that its own `Client.cancel` uses. That method does not close its socket, or handle its errors. */
interface Connection extends EventEmitter {
  readonly stream: Socket;
  connect(portOrPath: number | string, host?: string): void;
  cancel(processID: number, secretKey: unknown): void;
}

interface Backend {
  readonly connection: Connection;
  readonly host: string;
  readonly port: number;
  readonly processID: number;
  readonly secretKey: unknown;
}

export const isReadTimeout = (error: unknown): boolean =>
  (error as Error | undefined)?.message === 'Query read timeout';

/**
 * Sends a cancel request. A commit that waits for a standby then ends, so the client must be closed without reading its
 * answer. A pooler forwards the request only while the client is still connected. Never rejects.
 *
 * @param stream The `stream` option of the client.
 */
export function cancelStatement(client: PostgresClient, stream: unknown): Promise<void> {
  const { connection, host, port, processID, secretKey } = client as unknown as Backend;
  return new Promise<void>((resolve) => {
    const request: Connection = Reflect.construct(connection.constructor, [
      typeof stream === 'function' ? { stream } : {},
    ]);
    const end = (): void => {
      clearTimeout(timer);
      request.stream.destroy();
      resolve();
    };
    const timer = setTimeout(end, CANCEL_TIMEOUT);
    request.on('error', end).on('end', end);
    request.on('connect', () => request.cancel(processID, secretKey));
    // After a failover, the name may lead to another server.
    if (host.startsWith('/')) request.connect(`${host}/.s.PGSQL.${port}`);
    else request.connect(port, connection.stream.remoteAddress ?? host);
  }).catch(() => {});
}
