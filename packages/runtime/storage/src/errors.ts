import { type ErrorCode, TroupeError } from '@troupe/protocol';

/** The error codes of this package, each with its meaning and remedy. */
export const STORAGE_ERRORS = {
  TROUPE_STORAGE_MISSING:
    'A volume, a store in it or a database table does not exist, and was not created, because `create` is off or other data shows that this is not a first start. Check the path, the mount or the database. Use `create: true` only for a new service, or for a member that has never acknowledged a write or voted.',
  TROUPE_STORAGE_EXISTS:
    'The target of a new volume, store, backup or restore already exists. Open it instead, or move it away first.',
  TROUPE_STORAGE_OWNER:
    'The volume belongs to another member or cluster. Give each member its own path. `data` has the expected and the actual owner.',
  TROUPE_STORAGE_VERSION:
    'The volume has a format that this version cannot read. Open it with the version that wrote it, and migrate it through a backup.',
  TROUPE_STORAGE_CORRUPT:
    'The data on disk is damaged: a checksum, a page or the order of the log is wrong. The message gives the location. Keep the files, then restore the last backup or let the member rejoin from its peers.',
  TROUPE_STORAGE_TRUNCATED:
    'The data file is shorter than its contents require. It was truncated, or the disk lost synced writes. Keep the files, then restore the last backup or let the member rejoin from its peers.',
  TROUPE_STORAGE_LOCKED:
    'The volume is open in another running process, or in another Raft member in this process. `data.process` is the process id. Stop that process or member, or use a different path.',
  TROUPE_STORAGE_REVOKED:
    'The handle was revoked because its volume or store was reopened in this process, or the store was dropped. Further writes through it have no effect. Close the old handle before opening a new one.',
  TROUPE_STORAGE_CLOSED: 'A handle was used after it was closed. Open the store again.',
  TROUPE_STORAGE_FULL:
    'The disk is full or a quota is exhausted. Unsynced writes are still in memory. Free some space and call sync() again.',
  TROUPE_STORAGE_FAILED:
    'A read, write or sync failed, so it is unknown which unsynced batches were stored. The handle is no longer usable. Fix the cause, which is usually the disk, and reopen the volume.',
  TROUPE_STORAGE_OVERLOADED:
    'The amount of unsynced data reached its limit. Await sync() regularly. If sync() does not settle, the disk has stalled.',
  TROUPE_STORAGE_BATCH:
    'A batch or read is invalid: it leaves a gap in the log, or an index, name or size is out of range. No part of the batch was applied. Fix the part that the message names.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** An error code of this package. */
export type StorageErrorCode = keyof typeof STORAGE_ERRORS;

export function storageError(
  code: StorageErrorCode,
  message: string,
  data: Readonly<Record<string, unknown>> = {},
  cause?: unknown,
): TroupeError {
  return new TroupeError(code, message, cause === undefined ? { data } : { data, cause });
}
