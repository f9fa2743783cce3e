export {
  type ChannelSnapshot,
  type CoreSnapshot,
  type GlobalSnapshot,
  isConsistentCut,
  type LocalSnapshot,
  messagesInFlight,
} from './core/global-snapshot.ts';
export type { AbortReason, SnapshotMessage } from './core/messages.ts';
export { openSnapshot, type SnapshotForm, sealSnapshot } from './core/snapshot-bytes.ts';
export type {
  SnapshotOptions,
  SnapshotReply,
  SnapshotState,
  TakeSnapshot,
  WithSnapshots,
} from './core/state.ts';
export type { ChannelEnds } from './core/topology.ts';
export { type HasAllState, withSnapshots } from './core/with-snapshots.ts';
