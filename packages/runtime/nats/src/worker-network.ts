/** The module from which a worker thread creates its side of the cluster. */

import type { NodeNetwork } from '@troupe/actors';
import { type NodeSetup, workerNode } from '@troupe/cluster/internal';
import { natsBroker } from './client/nats-broker.ts';
import type { NatsSettings } from './options.ts';

export const WORKER_MODULE = import.meta.url;

export function workerNetwork(setup: NodeSetup, life: number): NodeNetwork {
  return workerNode(setup, life, natsBroker(setup.settings as NatsSettings));
}
