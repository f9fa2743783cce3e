/** Errors shared by all volume implementations. */

import type { TroupeError } from '@troupe/protocol';
import { type StorageErrorCode, storageError } from './errors.ts';

/** Creates the error for a path without a volume. */
export function volumeMissing(path: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_MISSING',
    `No volume exists at ${path}. Check the path and the mount. Use create: true only for a member that has never acknowledged a write or voted.`,
    { path },
  );
}

/** Creates the error for a path that is already in use. */
export function volumeExists(path: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_EXISTS',
    `Cannot create a volume at ${path}: the path is already in use. Open it without create, or move it away.`,
    { path },
  );
}

export function storeMissing(path: string, store: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_MISSING',
    `The volume at ${path} has no store named ${store}. Correct the name, or create the store with create: true.`,
    { path, store },
  );
}

export function storeExists(path: string, store: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_EXISTS',
    `Store ${store} already exists in the volume at ${path}. Open it without create.`,
    { path, store },
  );
}

/** Creates the error for data that belongs to another owner. */
export function foreignOwner(path: string, expected: string, owner: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_OWNER',
    `The volume at ${path} belongs to ${owner}, not ${expected}. Give each member its own path.`,
    { path, expected, owner },
  );
}

/** Creates the error for damaged data. `got` is a noun phrase that describes the damage. */
export function corrupt(path: string, got: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_CORRUPT',
    `The volume at ${path} is damaged: found ${got}. Keep the files, then restore the last backup or let the member rejoin from its peers.`,
    { path },
  );
}

/** Creates the error for a volume or table on a full disk. */
export function diskFull(path: string, cause?: unknown): TroupeError {
  return storageError(
    'TROUPE_STORAGE_FULL',
    `No space is left for the volume at ${path}. Nothing was lost. Free some space, then try again.`,
    { path },
    cause,
  );
}

/** Creates the error for a volume or table whose disk failed. */
export function diskFailed(path: string, cause?: unknown): TroupeError {
  return storageError(
    'TROUPE_STORAGE_FAILED',
    `I/O failed for the volume at ${path}${cause === undefined ? '' : `: ${String(cause)}`}. ${flagAdvice(cause) ?? 'Check the disk, then reopen the volume.'}`,
    { path },
    cause,
  );
}

/** Describes a failed file operation. `action` is a verb, such as `write`. */
export function fileFailure(action: string, path: string, cause: unknown, isFull: boolean): TroupeError {
  const advice = isFull ? 'Free some space, then try again.' : (flagAdvice(cause) ?? 'Check the disk and try again.');
  const message = `Cannot ${action} ${path}: ${(cause as Error).message}. ${advice}`;
  return storageError(isFull ? 'TROUPE_STORAGE_FULL' : 'TROUPE_STORAGE_FAILED', message, { path }, cause);
}

/** Creates the error for a path whose lock is held. */
export function storeInUse(path: string, process: number): TroupeError {
  return storageError(
    'TROUPE_STORAGE_LOCKED',
    `The store at ${path} is in use by another member in this process. Close the handle or the system that runs it, or use another directory.`,
    { path, process },
  );
}

export function lmdbUnavailable(path: string, cause: unknown): TroupeError {
  const advice = flagAdvice(cause) ?? 'Reinstall the lmdb package, and check that it supports this platform.';
  const message = `Cannot open the volume at ${path} because the lmdb package failed to load: ${String(cause)}. ${advice}`;
  return storageError('TROUPE_STORAGE_FAILED', message, { path }, cause);
}

/** Returns the remedy for an error that a Node.js flag causes. */
function flagAdvice(cause: unknown): string | undefined {
  if (cause instanceof EvalError) return 'Run Node.js without --disallow-code-generation-from-strings.';
  const code = (cause as { code?: unknown } | null | undefined)?.code;
  if (code === 'ERR_DLOPEN_DISABLED') return 'Run Node.js without --no-addons and without --permission.';
  if (code === 'ERR_ACCESS_DENIED') return 'Durable storage needs fsync, so run Node.js without --permission.';
  return undefined;
}

export function volumeEnded(path: string, code: StorageErrorCode): TroupeError {
  return storageError(
    code,
    `The volume at ${path} is no longer usable because ${ENDS[code] ?? 'it failed'}. Open it again.`,
    {
      path,
    },
  );
}

const ENDS: Partial<Record<StorageErrorCode, string>> = {
  TROUPE_STORAGE_CLOSED: 'it was closed',
  TROUPE_STORAGE_REVOKED: 'it was reopened',
  TROUPE_STORAGE_FAILED: 'its disk failed',
};

export function locked(path: string, other: number, where?: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_LOCKED',
    `The volume at ${path} is open in process ${other}${where === undefined ? '' : ` of ${where}`}. Stop that process, or use another path.`,
    { path, process: other },
  );
}
