export { AdminClient } from './admin/admin-client.ts';
export { type AdminCommand, type AdminOptions, allowAdmin } from './admin/admin-server.ts';
export { askMember, isUndelivered, isUnsendable, type Outcome, unwrapRejection } from './ask-member.ts';
export { type BackupPage, type BackupSubject, type BackupSummary, encodeBackup } from './backup/backup-format.ts';
export { type BackupOptions, type BackupProgress, BackupRun, PAGE_BYTES } from './backup/backup-run.ts';
export { type BackupSource, DurableHandle, unsupported } from './backup/durable-handle.ts';
export {
  mustMatchBackup,
  type OpenBackup,
  openBackup,
  placeRestored,
  type RestoreOptions,
  RestorePlan,
  restoreOptionsOf,
  restoring,
} from './backup/restore.ts';
export type { CopyableTable } from './backup/table-backup.ts';
export { writeBackup } from './backup/write-backup.ts';
export { checkCaller } from './caller-checks.ts';
export type { GiveUpReason } from './calls/call-record.ts';
export { cachedClient } from './client-cache.ts';
export {
  type Cancel,
  type ClientHost,
  type ClientOwner,
  clientHost,
  type EntityOwner,
  type Scheduler,
} from './client-host.ts';
export { currentDisk } from './current-host.ts';
export type { CoreHandle, CoreRequestOptions, RepeatSettings } from './define/core-handle.ts';
export {
  defineService,
  type Service,
  type ServiceAttachOptions,
  type ServiceSettings,
  type ServiceStartOptions,
} from './define/define-service.ts';
export type { MemberStatus } from './define/members.ts';
export type { IndicationListener, Subscription } from './define/subscription.ts';
export { createError, type ErrorFactory } from './errors.ts';
export {
  findMembers,
  type GroupName,
  spawnMember,
  spawnReachable,
  watchMembers,
} from './groups/member-actors.ts';
export type { MembersPlan } from './groups/members-plan.ts';
export {
  checkStorage,
  mustBeMembers,
  mustBeName,
  mustBePlaceable,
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
export { startMembers } from './groups/start-members.ts';
export { Lifetime, type LifetimeHost } from './lifetime.ts';
export { limitedCall, memberStatuses, withinLimits } from './limited-call.ts';
export { acceptInvitations, CHANGE_TIMEOUT, withInvitation } from './members/invitations.ts';
export { type MemberChanges, memberChanges } from './members/member-changes.ts';
export type { AddMemberOptions, MemberGroup, MemberRole } from './members/member-group.ts';
export type { ReplicaComparison } from './members/replica-comparison.ts';
export { ReplicatedHandle } from './members/replicated-handle.ts';
export { catchesUp, type GroupView, groupFindings, type MemberView, membersIn } from './monitoring/group-health.ts';
export { addCheck, countLeaderChanges, seriesOf, watchStoreSize } from './monitoring/service-monitor.ts';
export {
  createdOnFirstUse,
  type LocalOptions,
  mustBeBoolean,
  mustBeInMemory,
  mustBeInteger,
  mustSpanCluster,
  type NameOptions,
  serviceName,
} from './options.ts';
export { checkReleaseOptions, checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from './request-options.ts';
export { randomSecret } from './secret.ts';
export { attachService, closeWhenReplaced, mustRunDefinition, ServiceHandle, startService } from './service-handle.ts';
export type { ShutdownPhase } from './shutdown-hooks.ts';
export { readText, removeDurably, writeDurably } from './volumes/durable-file.ts';
export { locationOf, type OpenVolume, type StoreLocation } from './volumes/location.ts';
export { type LockedTable, lockTable } from './volumes/locked-table.ts';
export { replaceOrigin } from './volumes/origin.ts';
export { RecordLog, type RecordLogOptions } from './volumes/record-log.ts';
export { type DirectoryPlan, type PreparedDirectory, prepareDirectory } from './volumes/store-directory.ts';
export { type VolumeRecords, volumeStorage } from './volumes/volume-storage.ts';
export { type VolumeErrors, Volumes } from './volumes/volumes.ts';
