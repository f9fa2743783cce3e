export { type BatchOutcome, DhtClient, type DhtClientHost, type DhtClientOptions } from './core/client.ts';
export {
  type ControlCommand,
  type ControlQuery,
  type ControlResult,
  type ControlState,
  controlMachine,
} from './core/control-machine.ts';
export { dht } from './core/dht.ts';
export type { DirectHost, DirectOutcome } from './core/direct-path.ts';
export type { DirectReply, DirectRequest } from './core/direct-requests.ts';
export type { Column, Entry, Register } from './core/entry.ts';
export { DHT_ERRORS, type DhtErrorCode, errorOf, type Failure } from './core/errors.ts';
export type { DhtMessage } from './core/messages.ts';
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
} from './core/operations.ts';
export {
  DHT_DEFAULTS,
  type DhtOptions,
  type DhtSettings,
  PARTITION_STRATEGIES,
  type PartitionStrategy,
  settingsOf,
} from './core/options.ts';
export { partitionOf, placementOf, type Replicas } from './core/placement.ts';
export { type DhtDurable, type DhtRecord, decodeRecord, encodeRecord, type Meta, recordsOf } from './core/records.ts';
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
} from './core/requests.ts';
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
} from './core/ring.ts';
export type { Dht, DhtState } from './core/state.ts';
