export { SNAPSHOT_ERRORS, type SnapshotErrorCode } from './core/errors.ts';
export {
  type ChannelSnapshot,
  type CoreSnapshot,
  type GlobalSnapshot,
  isConsistentCut,
  type LocalSnapshot,
  messagesInFlight,
  SNAPSHOT_VERSION,
} from './core/global-snapshot.ts';
export type { AbortReason, SnapshotMessage } from './core/messages.ts';
export { openSnapshot, type SnapshotForm, sealSnapshot } from './core/snapshot-bytes.ts';
export {
  ENDED_MAX,
  IN_FLIGHT_MAX,
  SNAPSHOT_DEFAULTS,
  SNAPSHOTS_MAX,
  type SnapshotOptions,
  type SnapshotReply,
  type SnapshotState,
  type TakeSnapshot,
  type WithSnapshots,
} from './core/state.ts';
export type { ChannelEnds } from './core/topology.ts';
export { type HasAllState, withSnapshots } from './core/with-snapshots.ts';
