/** The `cluster` option for NATS. */

import type { ClusterOption } from '@troupe/actors';
import {
  type ClusterProcessOptions,
  type ClusterStatus,
  type ClusterStatusChecks,
  clusterOption,
  readStatus,
} from '@troupe/cluster/internal';
import { natsBroker } from './client/nats-broker.ts';
import { type NatsConnectionOptions, type NatsOptions, settingsOf } from './options.ts';
import { WORKER_MODULE } from './worker-network.ts';

/**
 * Makes a system one process of a cluster that communicates over NATS. Pass the result to `createSystem` as `cluster`.
 *
 * @throws TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * import { createSystem } from 'troupe';
 * import { nats } from 'troupe/nats';
 *
 * await using system = await createSystem({
 *   definitions: [Counter],
 *   cluster: nats({ servers: '127.0.0.1:4222', name: 'shop', process: 'a' }),
 * });
 * for (const counter of await system.find(Counter)) console.log(counter.node);
 * ```
 */
export function nats(options: Omit<NatsOptions, 'process'> & ClusterProcessOptions): ClusterOption {
  const settings = settingsOf(options);
  return clusterOption(settings, natsBroker(settings), WORKER_MODULE);
}

/**
 * Reads the membership view and asks every process for its protocol groups, without joining the cluster. This is what
 * `troupe cluster status` shows.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_CLUSTER_UNREACHABLE, TROUPE_CLUSTER_AUTH, TROUPE_CLUSTER_VERSION,
 * TROUPE_CLUSTER_MISMATCH
 * @example
 * ```ts
 * const { processes } = await clusterStatus({ servers: '127.0.0.1:4222', name: 'shop' });
 * for (const { process, state } of processes) console.log(process, state);
 * ```
 */
export async function clusterStatus(
  options: NatsConnectionOptions,
  checks?: ClusterStatusChecks,
): Promise<ClusterStatus> {
  const settings = settingsOf({ ...options, process: 'status' });
  return await readStatus(settings, natsBroker(settings), checks);
}
