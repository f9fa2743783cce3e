import type { ErrorCode, TroupeError } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';
import type { DhtErrorCode } from '../index.ts';

/** The error codes that `troupe/dht` adds to those of the core, with their meanings and remedies. */
export const DHT_SERVICE_ERRORS = {
  TROUPE_DHT_NOT_RUNNING:
    "No store with this name is running (kind 'not-running'), or the handle was closed (kind 'closed'). Start the store before attaching, and check its name.",
  TROUPE_DHT_ABANDONED:
    "The caller's timeout expired or its signal aborted. If the kind is 'outcome-unknown', a write or a membership change may still take effect: read the key or the status to find out.",
  TROUPE_DHT_CONFLICT:
    'The key has several concurrent values and the handle has no merge function. Use read() and write back the resolved value with its context, or pass a merge function.',
  TROUPE_DHT_FOREIGN_DIRECTORY:
    'The directory holds another store, the data of a former member, or other files. Nothing was changed. Use the original name and settings, or an empty directory.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** Creates an error of the DHT service. */
export const dhtError: ErrorFactory<
  | keyof typeof DHT_SERVICE_ERRORS
  | DhtErrorCode
  | 'TROUPE_GROUP_MISMATCH'
  | 'TROUPE_RESTORE_MISMATCH'
  | 'TROUPE_STORAGE_MISSING'
> = createError;

export const REFILL_ADVICE =
  "To have the member refilled from the other replicas, delete its folders in 'members' and 'raft', and start again.";

/** Creates the error for a store that is not running. */
export function notRunning(store: string): TroupeError {
  const message = `The store '${store}' is not running. Start it first, or check the name.`;
  return dhtError('TROUPE_DHT_NOT_RUNNING', message, { store });
}

/** Creates the error for a call on a closed handle. */
export function handleClosed(store: string): TroupeError {
  const message = `This handle to '${store}' is closed. Call attach for a new one.`;
  return dhtError('TROUPE_DHT_NOT_RUNNING', message, { store }, undefined, 'closed');
}
