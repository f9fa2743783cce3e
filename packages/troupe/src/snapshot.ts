/** Consistent global snapshots of protocols and actor systems, and their simulation. */

export {
  ActorAddress,
  type ActorSnapshot,
  type AskSnapshot,
  type Backoff,
  type ChannelOfNodes,
  type ChildPolicy,
  type DefinitionSnapshot,
  type InterruptedAsk,
  type Interruption,
  type MessageInFlight,
  type MessageSnapshot,
  messagesNotBegun,
  type NodeSnapshot,
  type SignalSnapshot,
  type SuspendedActor,
  SYSTEM_SNAPSHOT_VERSION,
  type SystemSnapshot,
  type TimerSnapshot,
} from '@troupe/actors';
export * from '@troupe/snapshot';
export { decodeGlobalSnapshot, decodeSnapshot, encodeSnapshot, relocateSnapshot } from '@troupe/snapshot/service';
export { default as snapshotSimulation, type SnapshotObserved } from '@troupe/snapshot/sim';
export type {} from './common-types.ts';
