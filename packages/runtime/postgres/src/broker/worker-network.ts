/** The module from which a worker thread creates its side of the cluster. */

import type { NodeNetwork } from '@troupe/actors';
import { type NodeSetup, workerNode } from '@troupe/cluster/internal';
import { postgresBroker } from './connection.ts';
import type { PostgresSettings } from './options.ts';

export const WORKER_MODULE = import.meta.url;

export function workerNetwork(setup: NodeSetup, life: number): NodeNetwork {
  return workerNode(setup, life, postgresBroker(setup.settings as PostgresSettings));
}
