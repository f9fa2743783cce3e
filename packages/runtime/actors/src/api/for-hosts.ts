/** `@troupe/actors/host`: what hosts and extensions need beyond the public API. */

export type { CausalitySetup } from '../causal/causality.ts';
export type { Cell } from '../cell/cell.ts';
export {
  currentProcess,
  type HostedNode,
  type HostedProcess,
  type HostedSystemOptions,
  hostProcesses,
  type SystemLauncher,
} from '../cluster/hosted-process.ts';
export type { CallListener, ComputePool, WorkListener } from '../compute/compute.ts';
export { timeLimit } from '../compute/task.ts';
export type { TaskCall, WorkBytes, WorkOrder } from '../compute/work.ts';
export { type DeferredReply, deferReply } from '../core/deferred-reply.ts';
export { GroupCommit } from '../core/group-commit.ts';
export { membersAmong } from '../core/peer-table.ts';
export { isTooDeep, REQUEST_DEPTH_MAX } from '../core/request-depth.ts';
export { type FailedWrite, monitorStore } from '../core/store-health.ts';
export { mustBeFunction } from '../diagnostics/option.ts';
export type { Disk } from '../disk/disk.ts';
export type { Table, TableChange, TableOptions } from '../disk/table.ts';
export type {
  BlobChunk,
  BlobStatus,
  LogStore,
  StoreBatch,
  SyncOptions,
  Volume,
  VolumeOptions,
} from '../disk/volume.ts';
export { type CheckQuery, type Findings, type HealthCheck, Monitor, type ServiceEntry } from '../health/monitor.ts';
export { LABEL_SETS_MAX, type Labels, type MetricSample, SERIES_BUCKETS, type Series } from '../health/series.ts';
export { stuckFindings } from '../health/stuck-handlers.ts';
export { type Inspection, inspectNodes } from '../health/system-health.ts';
export type { Alarm, AsyncScope, Choose, Clock, Transport, Turns } from '../host/host.ts';
export type { Extension, KernelListener } from '../kernel/extension.ts';
/** The kernel as an extension sees it, without the types of other extensions. */
export type { Kernel as BareKernel } from '../kernel/kernel.ts';
export type { PoolCounters } from '../kernel/stats.ts';
export { type Timer, Timers } from '../kernel/timers.ts';
export { checkResource, ResourceSet } from '../lifecycle/resource.ts';
export { Shutdown } from '../lifecycle/shutdown.ts';
export { Names } from '../naming/names.ts';
export { Receptionist, type RemoteOffers } from '../naming/receptionist.ts';
export { Topics } from '../naming/topics.ts';
export { Backlog, type FrameHead, type WaitingFrame } from '../nodes/backlog.ts';
export type { Channel, MessageSpec, MessageSpecs } from '../nodes/control.ts';
export { EntityAddress, type EntityInterface } from '../nodes/entity-address.ts';
export { NODES_MAX, REMOTE_FIRST, REMOVED } from '../nodes/nodes.ts';
export { UNKNOWN } from '../nodes/ref-table.ts';
export type { RemoteNodes } from '../nodes/remote-nodes.ts';
export { ITEM, type Lane, NEWS, TIE } from '../nodes/wire.ts';
export { type ActorLogger, actorLogger } from '../observers/actor-logger.ts';
export { listening, subscription } from '../observers/subscription.ts';
export type { NodeThreads } from '../scaling/scaling.ts';
export { type ActorRef, mustBeRef } from '../send/ref.ts';
export { Snapshots } from '../snapshot/snapshots.ts';
export { Streams } from '../stream/streams.ts';
export type { SystemHost } from '../system/system-host.ts';
export type { Host, KernelSetup } from './kernel.ts';
