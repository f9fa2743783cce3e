/** Moves a connection to another server if its server hangs or is about to stop, and paces the attempts to reconnect. */

import { clearInterval, setInterval, setTimeout } from 'node:timers';
import type { NatsConnection, NodeConnectionOptions } from '@nats-io/transport-node';
import type { BrokerConnectOptions, ConnectionTiming } from '@troupe/actors';

/** The client's own pings would count a pong that waits behind data as a failure, so they are all but turned off. */
export const CLIENT_PING_INTERVAL: number = 2 ** 30;

interface ClientInternals {
  readonly options: NodeConnectionOptions;
  readonly protocol: { readonly servers: { getServers(): { lastConnect: number }[] } };
}

/** Watches a connection until it closes. */
export function monitor(
  connection: NatsConnection,
  { pingInterval }: BrokerConnectOptions,
  timing: ConnectionTiming,
): void {
  // The client has no public way to change its timeout. It reads both options from here before each attempt.
  const { options, protocol } = connection as unknown as ClientInternals;
  let outage: { readonly since: number; readonly jitter: number } | undefined;
  options.reconnectDelayHandler = () => {
    // The client counts the delay from the last attempt by the wall clock, which may have been set back since.
    for (const server of protocol.servers.getServers()) server.lastConnect = Math.min(server.lastConnect, Date.now());
    outage ??= { since: performance.now(), jitter: Math.random() };
    const downFor = performance.now() - outage.since;
    options.timeout = timing.handshakeTimeout(downFor);
    return timing.reconnectDelay(downFor, outage.jitter);
  };

  const reconnect = (): void => void connection.reconnect().catch(() => {});
  let hasPong = true;
  let messages = 0;
  const pings = setInterval(() => {
    if (outage !== undefined) return;
    const { inMsgs } = connection.stats();
    const isDead = timing.isDead(hasPong || inMsgs > messages);
    [hasPong, messages] = [false, inMsgs];
    if (isDead) return reconnect();
    connection.flush().then(
      () => (hasPong = true),
      () => {},
    );
  }, pingInterval).unref();
  void connection.closed().then(() => clearInterval(pings));

  void (async () => {
    for await (const { type } of connection.status()) {
      if (type === 'reconnect') [outage, hasPong] = [undefined, true];
      // A server in lame duck mode accepts no connections, so a client without another server keeps the one it has.
      if (type === 'ldm' && connection.getServers().length > 1)
        setTimeout(reconnect, Math.random() * pingInterval).unref();
    }
  })();
}
