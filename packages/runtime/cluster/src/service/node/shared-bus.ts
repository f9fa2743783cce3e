/** Carries the packets of a worker node through the main node's connection, if the worker has none of its own. */

import type { BrokerConnection, Kernel } from '@troupe/actors';
import { subjectsOf } from '../broker/subjects.ts';
import type { Settings } from '../settings.ts';
import type { Bus, NodeSetup } from './cluster-node.ts';

type Outbound = { readonly op: 'cluster-packet-out'; readonly to: string; readonly packet: Uint8Array };
type Inbound = { readonly op: 'cluster-packet-in'; readonly packet: Uint8Array };

export const sharesConnection = ({ workerConnectionsMax = Infinity }: Settings, node: number): boolean =>
  node > workerConnectionsMax;

/** The worker's side. @returns the function that publishes its packets */
export function useMainConnection(kernel: Kernel, receive: (packet: Uint8Array) => void): Bus['publish'] {
  const channel = kernel.control.channel<Outbound>();
  kernel.control.register<Inbound>({
    'cluster-packet-in': { fields: [], handle: (_from, { packet }) => receive(packet) },
  });
  return (to, packet) => channel.send(0, { op: 'cluster-packet-out', to, packet });
}

/** The main node's side. The windows of the links bound the packets that wait between the threads. */
export function shareConnection(
  kernel: Kernel,
  connection: BrokerConnection,
  bus: Bus,
  { settings, self }: NodeSetup,
): void {
  const channel = kernel.control.channel<Inbound>();
  const subscribed = new Set<number>();
  kernel.control.register<Outbound>({
    'cluster-packet-out': { fields: [], handle: (_from, { to, packet }) => bus.publish(to, packet) },
  });
  kernel.events.listen({
    onNodeUp(node) {
      if (kernel.nodes.isRemote(node) || !sharesConnection(settings, node) || subscribed.has(node)) return;
      subscribed.add(node);
      connection.subscribe(subjectsOf(settings.name).node(`${self.incarnation}.${node}`), (packet) => {
        if (kernel.isUp(node) && !kernel.nodes.isClosed) channel.send(node, { op: 'cluster-packet-in', packet });
      });
    },
  });
}
