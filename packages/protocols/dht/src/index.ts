export { type BatchOutcome, DhtClient, type DhtClientHost, type DhtClientOptions } from './core/client/client.ts';
export type { DirectHost, DirectOutcome } from './core/client/direct-path.ts';
export {
  type ControlCommand,
  type ControlQuery,
  type ControlResult,
  type ControlState,
  controlMachine,
} from './core/control/control-machine.ts';
export type { Column, Entry, Register } from './core/data/entry.ts';
export {
  type Context,
  checkOperation,
  isStrongKey,
  KEY_LENGTH_MAX,
  LEVELS,
  type Level,
  type Operation,
  type OperationOptions,
  type Result,
  VALUE_LENGTH_MAX,
  type Value,
} from './core/data/operations.ts';
export {
  type DhtOptions,
  type DhtSettings,
  PARTITION_STRATEGIES,
  type PartitionStrategy,
  settingsOf,
} from './core/data/options.ts';
export {
  type DhtDurable,
  type DhtRecord,
  decodeRecord,
  encodeRecord,
  type Meta,
  recordsOf,
} from './core/data/records.ts';
export { type DhtErrorCode, errorOf, type Failure } from './core/errors.ts';
export { dht } from './core/member/dht.ts';
export type { DirectReply, DirectRequest } from './core/messages/direct-requests.ts';
export type { DhtMessage } from './core/messages/messages.ts';
export type {
  BatchReply,
  BatchRequest,
  DhtCounters,
  DhtIndication,
  DhtReply,
  DhtRequest,
  DhtStatus,
  ListReply,
  ListRequest,
  ScanReply,
  SyncReport,
  TransferProgress,
} from './core/messages/requests.ts';
export { partitionOf, placementOf, type Replicas } from './core/ring/placement.ts';
export {
  activeMembers,
  createRing,
  findMember,
  isLeaving,
  isRing,
  LAYOUT_DEFAULTS,
  type Layout,
  type NewMember,
  type Ring,
  type RingCommand,
  type RingMember,
} from './core/ring/ring.ts';
export type { Dht, DhtState } from './core/state/state.ts';
