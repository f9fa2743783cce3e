export type {
  ClusterAccessOptions,
  ClusterProcessOptions,
  ClusterStatus,
  ClusterStatusChecks,
  GroupReport,
  GroupWithoutMajority,
  ProcessStatus,
} from '@troupe/cluster/internal';
export { clusterStatus, nats } from './nats.ts';
export type { NatsConnectionOptions, NatsOptions, NatsTlsOptions } from './options.ts';
