export {
  type ClusterAccessOptions,
  type ClusterProcessOptions,
  type ClusterStatus,
  type ClusterStatusChecks,
  clusterStatus,
  type GroupReport,
  type GroupWithoutMajority,
  type NatsConnectionOptions,
  type NatsOptions,
  type NatsTlsOptions,
  nats,
  type ProcessStatus,
} from '@troupe/nats';
export type {} from './common-types.ts';
