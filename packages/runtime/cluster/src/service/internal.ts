export { connectOptionsOf } from './broker/connect-options.ts';
export { subjectsOf } from './broker/subjects.ts';
export { ViewLog } from './broker/view-log.ts';
export { CLUSTER_ERRORS, clusterError } from './errors.ts';
export { clusterOption } from './main/main-network.ts';
export type { GroupWithoutMajority } from './majorities.ts';
export { workerNode } from './node/broker-bus.ts';
export type { NodeSetup } from './node/cluster-node.ts';
export {
  CLUSTER_OPTIONS,
  type ClusterAccessOptions,
  type ClusterProcessOptions,
  clusterSettings,
  invalidSecret,
  isName,
  type Settings,
} from './settings.ts';
export {
  type ClusterStatus,
  type ClusterStatusChecks,
  type GroupReport,
  type ProcessStatus,
  readStatus,
} from './status.ts';
