export { type Backup, BackupFile, type BackupFormat, readBackupFile } from './backup-file.ts';
export { type Block, BlockReader, BlockWriter, isBlock, sizeOfBlock, type TakeValue } from './block.ts';
export { askMember, isUnsendable, type Outcome, unwrapRejection } from './client/ask-member.ts';
export { cachedClient } from './client/client-cache.ts';
export { type ClientErrorCodes, ClientErrors, type FailureReason } from './client/client-errors.ts';
export { ClientSession } from './client/client-session.ts';
export { Dispatcher, WAITING_MAX, type Work } from './client/dispatcher.ts';
export { refusedPart } from './client/non-plain-part.ts';
export { PendingCall } from './client/pending-call.ts';
export { type ProposalProtocol, type ProposedEntry, Proposer, type ProposerOptions } from './client/proposer.ts';
export { answerOf, Reader, type ReadProtocol } from './client/reader.ts';
export { type Attempt, ReplicaGroup, UNRESPONSIVE_MILLISECONDS } from './client/replica-group.ts';
export { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from './client/request-options.ts';
export { type Cancel, type ClientHost, type ClientOwner, clientHost, type Scheduler } from './client-host.ts';
export { REPLICATION_ERRORS } from './errors.ts';
export {
  findMembers,
  type GroupName,
  spawnMember,
  spawnReachable,
  watchMembers,
} from './groups/member-actors.ts';
export {
  checkStorage,
  mustBeMembers,
  mustBeName,
  type NodesOption,
  PLACEMENT_OPTIONS,
  type Placement,
  type PlacementOptions,
  pickPlacement,
  placementOf,
  type StorageOption,
} from './groups/placement.ts';
export { type GroupPlan, type PreparedGroup, prepareGroup } from './groups/prepare-group.ts';
export { listMember } from './groups/presence.ts';
export {
  type FollowOptions,
  type KeyRange,
  type KeyValueReplicas,
  KeyValueStore,
  type PutOptions,
  type WatchOptions,
} from './key-value-store.ts';
export {
  answerWithinLimit,
  type MemberAnswer,
  type MemberCommand,
  type MemberMachine,
  type MemberQuery,
  type MemberResult,
  memberMachine,
} from './member-machine.ts';
export { type ReceivedResult, resultReceiver, resultSender, type SentResult } from './result-blocks.ts';
export { locationOf, type OpenVolume, type StoreLocation } from './volumes/location.ts';
export { writeOrigin } from './volumes/origin.ts';
export { RecordLog, type RecordLogOptions } from './volumes/record-log.ts';
export { lockStore } from './volumes/store-lock.ts';
export { type VolumeRecords, volumeStorage } from './volumes/volume-storage.ts';
export { type VolumeErrors, Volumes } from './volumes/volumes.ts';
