/** The timing of a cluster's connections to the broker. */

import type { BrokerConnectOptions } from '@troupe/actors';
import type { Settings } from '../settings.ts';

/**
 * Returns options with which a connection leaves an unresponsive server well within `peerTimeout`.
 *
 * @param user Names the connection within the cluster, such as `a/main`.
 */
export function connectOptionsOf({ name, connectTimeout, peerTimeout }: Settings, user: string): BrokerConnectOptions {
  return {
    label: `${name}/${user}`,
    connectTimeout,
    handshakeTimeout: Math.min(connectTimeout, Math.max(500, peerTimeout / 4)),
    pingInterval: Math.max(100, peerTimeout / 10),
    reconnectDelay: Math.min(250, peerTimeout / 10),
  };
}
