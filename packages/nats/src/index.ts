export { CLUSTER_ERRORS } from './errors.ts';
export type { GroupWithoutMajority } from './majorities.ts';
export { nats } from './nats.ts';
export type { NatsConnectionOptions, NatsOptions, NatsTlsOptions } from './options.ts';
export { type ClusterStatus, clusterStatus, type GroupReport, type ProcessStatus } from './status.ts';
