export type {
  ClusterAccessOptions,
  ClusterProcessOptions,
  ClusterStatus,
  ClusterStatusChecks,
  GroupReport,
  GroupWithoutMajority,
  ProcessStatus,
} from '@troupe/cluster/internal';
export type { PostgresClusterAccessOptions, PostgresClusterOptions } from './broker/options.ts';
export { clusterStatus, postgres } from './broker/postgres.ts';
export type { PostgresClient, PostgresConnectionOptions, PostgresPool } from './options.ts';
