/** The module from which a worker thread creates its side of the cluster. */

import type { NodeNetwork } from '@troupe/actors';
import { BrokerBus } from './node/broker-bus.ts';
import { ClusterNode, type NodeSetup } from './node/cluster-node.ts';

export const WORKER_MODULE = import.meta.url;

export function workerNetwork(setup: NodeSetup, life: number): NodeNetwork {
  return new ClusterNode(setup, life, new BrokerBus(setup.settings));
}
