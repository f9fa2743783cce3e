export { type BatchOutcome, DhtClient, type DhtClientHost, type DhtClientOptions } from './client.ts';
export {
  type ControlCommand,
  type ControlQuery,
  type ControlResult,
  type ControlState,
  controlMachine,
} from './control-machine.ts';
export { dht } from './dht.ts';
export type { Column, Entry, Register } from './entry.ts';
export { DHT_ERRORS, type DhtErrorCode, errorOf, type Failure } from './errors.ts';
export type { DhtMessage } from './messages.ts';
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
} from './operations.ts';
export {
  DHT_DEFAULTS,
  type DhtOptions,
  type DhtSettings,
  PARTITION_STRATEGIES,
  type PartitionStrategy,
  settingsOf,
} from './options.ts';
export { partitionOf, placementOf, type Replicas } from './placement.ts';
export { type DhtDurable, type DhtRecord, decodeRecord, encodeRecord, type Meta, recordsOf } from './records.ts';
export type {
  BatchReply,
  BatchRequest,
  DhtCounters,
  DhtIndication,
  DhtReply,
  DhtRequest,
  DhtStatus,
  ScanReply,
  SyncReport,
  TransferProgress,
} from './requests.ts';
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
} from './ring.ts';
export type { Dht, DhtState } from './state.ts';
