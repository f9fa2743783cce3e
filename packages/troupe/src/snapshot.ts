/** Consistent global snapshots of protocols and actor systems. */

export {
  ActorAddress,
  type ActorSnapshot,
  type AskSnapshot,
  type Backoff,
  type ChannelOfNodes,
  type ChildPolicy,
  type DefinitionSnapshot,
  type MessageInFlight,
  type MessageSnapshot,
  messagesNotBegun,
  type NodeSnapshot,
  type SignalSnapshot,
  type SuspendedActor,
  type SystemSnapshot,
  type TimerSnapshot,
} from '@troupe/actors';
export {
  type AbortReason,
  type ChannelEnds,
  type ChannelSnapshot,
  type CoreSnapshot,
  type GlobalSnapshot,
  type HasAllState,
  type LocalSnapshot,
  messagesInFlight,
  type SnapshotMessage,
  type SnapshotOptions,
  type SnapshotReply,
  type SnapshotState,
  type TakeSnapshot,
  type WithSnapshots,
  withSnapshots,
} from '@troupe/snapshot';
export { decodeGlobalSnapshot, decodeSnapshot, encodeSnapshot, relocateSnapshot } from '@troupe/snapshot/service';
export type {} from './common-types.ts';
