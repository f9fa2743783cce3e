export { askMember, isUnsendable, type Outcome, unwrapRejection } from './ask-member.ts';
export { cachedClient } from './client-cache.ts';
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
export { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from './request-options.ts';
export { locationOf, type OpenVolume, type StoreLocation } from './volumes/location.ts';
export { writeOrigin } from './volumes/origin.ts';
export { RecordLog, type RecordLogOptions } from './volumes/record-log.ts';
export { lockStore } from './volumes/store-lock.ts';
export { type VolumeRecords, volumeStorage } from './volumes/volume-storage.ts';
export { type VolumeErrors, Volumes } from './volumes/volumes.ts';
