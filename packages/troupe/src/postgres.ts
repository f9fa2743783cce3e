export {
  type ClusterAccessOptions,
  type ClusterProcessOptions,
  type ClusterStatus,
  type ClusterStatusChecks,
  clusterStatus,
  type GroupReport,
  type GroupWithoutMajority,
  type PostgresClient,
  type PostgresClusterAccessOptions,
  type PostgresClusterOptions,
  type PostgresPool,
  type ProcessStatus,
  postgres,
} from '@troupe/postgres';
export type {} from './common-types.ts';
