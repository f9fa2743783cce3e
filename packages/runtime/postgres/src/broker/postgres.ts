/** The `cluster` option for PostgreSQL. */

import type { ClusterOption } from '@troupe/actors';
import { type ClusterStatus, type ClusterStatusChecks, clusterOption, readStatus } from '@troupe/cluster/internal';
import { postgresBroker } from './connection.ts';
import { type PostgresClusterAccessOptions, type PostgresClusterOptions, settingsOf } from './options.ts';
import { WORKER_MODULE } from './worker-network.ts';

/**
 * Makes a system one process of a cluster that communicates through PostgreSQL. Pass the result to `createSystem` as
 * `cluster`. It needs the `pg` package, and one connection for the main thread and each of the first eight workers.
 *
 * @throws TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * import { createSystem } from 'troupe';
 * import { postgres } from 'troupe/postgres';
 *
 * const connectionString = process.env['DATABASE_URL'];
 * await using system = await createSystem({ cluster: postgres({ connectionString, name: 'shop' }) });
 * ```
 */
export function postgres(options: PostgresClusterOptions): ClusterOption {
  const { settings, client } = settingsOf(options);
  return clusterOption(settings, postgresBroker({ client }), WORKER_MODULE);
}

/**
 * Reads the membership view and asks every process for its protocol groups, without joining the cluster or creating
 * tables. This is what `troupe cluster status --postgres` shows.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_CLUSTER_UNREACHABLE, TROUPE_CLUSTER_AUTH, TROUPE_CLUSTER_VERSION
 */
export async function clusterStatus(
  options: PostgresClusterAccessOptions,
  checks?: ClusterStatusChecks,
): Promise<ClusterStatus> {
  const { settings, client } = settingsOf(options);
  return await readStatus(settings, postgresBroker({ client, mayCreate: false }), checks);
}
