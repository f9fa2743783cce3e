import type { ErrorCode } from '@troupe/protocol';
import { ClientErrors } from '@troupe/replication';
import { createError, type ErrorFactory } from '@troupe/service-kit';

/** The error codes of the PBFT service, with their causes and remedies. */
export const PBFT_SERVICE_ERRORS = {
  TROUPE_PBFT_KEYS_MISSING:
    'A key file cannot be read, or a replica or client has no key in the key set. A restore also needs new keys. Create a key set for these names with generateKeys and writeKeys, or with `troupe pbft keygen`.',
  TROUPE_PBFT_KEYS_INVALID: 'A key set is malformed or has an unknown format version. Restore the original key files.',
  TROUPE_PBFT_KEYS_FOREIGN:
    'A private key, a store or a running group belongs to another key set, or a client has been revoked. Use the keys and the authentication mode that the group was started with.',
  TROUPE_PBFT_KEYS_NOT_WRITTEN:
    'The key files could not be written. Existing files are never replaced. Choose a new or empty directory that is writable.',
  TROUPE_PBFT_ROSTER_INVALID:
    'A roster is malformed, has fewer than four replicas, or repeats a name, an address or a key. Build it with createRoster, or with `troupe pbft roster`.',
  TROUPE_PBFT_CANNOT_LISTEN:
    "A party's replica cannot listen on its address. Stop the program that has the port, or pass the option `listen`.",
  TROUPE_PBFT_NOT_PLAIN_DATA:
    'A command or query holds a value that cannot be stored, such as a function, a ref or an instance of an unregistered class. Nothing was sent. The message has its path.',
  TROUPE_PBFT_MACHINE_FAILED:
    "The machine's `apply` or `query` threw, or returned a value that is too large or cannot be stored. A command may have changed the state, so its error has the kind `outcome-unknown`. Fix the machine.",
  TROUPE_PBFT_UNAVAILABLE:
    'The call timed out and had no effect. More than f replicas may be down, or a view change is in progress. It is safe to retry.',
  TROUPE_PBFT_OUTCOME_UNKNOWN:
    'A command was sent but not confirmed. It is applied once or not at all. Before you repeat it, read the state through the same handle.',
  TROUPE_PBFT_CANCELLED: "The call's signal was aborted, and the call had no effect. It is safe to retry.",
  TROUPE_PBFT_OVERLOADED: "The handle's request queue is full. Wait for pending requests before sending more.",
  TROUPE_PBFT_LOG_FULL:
    'The group cannot store its state, and its log is nearly full. The command had no effect, and reads still work. If health reports a lack of memory, restart the replicas with more. Otherwise deploy a version whose `migrate` corrects the state, and call `handle.upgrade()`.',
  TROUPE_PBFT_CLOSED:
    'The handle is closed, and the call had no effect. Start the group again, or attach a new handle.',
  TROUPE_PBFT_SEALED:
    'The parties have sealed the group, and the command was not applied. Attach with the roster of the group that replaces it.',
  TROUPE_PBFT_REFUSED:
    'The key-value machine rejected a command or query, and nothing changed. `data.reason` names the limit or the unknown lease.',
  TROUPE_PBFT_COMPACTED:
    'A watch asked for changes that the key-value machine no longer has. Read the range again, and watch from its revision.',
  TROUPE_PBFT_REPLY_INVALID:
    'A replica sent a malformed status. The group tolerates f such replicas. Check which code that replica runs.',
  TROUPE_PBFT_NOT_RUNNING:
    'No group of that name runs in this system, or too few replicas of a roster accept the connection. Start it first, or check the `name` option.',
  TROUPE_PBFT_STORE_MISSING:
    "A replica's store does not exist. Bootstrap a new group once. For an existing group, check the path and the mount.",
  TROUPE_PBFT_STORE_EXISTS: 'Bootstrapping found an existing store. Start the group, or choose another directory.',
  TROUPE_PBFT_OTHER_MACHINE:
    'The store was written by another machine or machine version. Start the original machine, or pass `acceptMachine`.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const serviceError: ErrorFactory<keyof typeof PBFT_SERVICE_ERRORS> = createError;

export const CLIENT_ERRORS: ClientErrors = new ClientErrors({
  noLeader: 'TROUPE_PBFT_UNAVAILABLE',
  diskFailed: 'TROUPE_PBFT_UNAVAILABLE',
  outcomeUnknown: 'TROUPE_PBFT_OUTCOME_UNKNOWN',
  cancelled: 'TROUPE_PBFT_CANCELLED',
  overloaded: 'TROUPE_PBFT_OVERLOADED',
  commandTooLarge: 'TROUPE_PBFT_REQUEST_TOO_LARGE',
  commandMalformed: 'TROUPE_PBFT_NOT_PLAIN_DATA',
  resultMalformed: 'TROUPE_PBFT_MACHINE_FAILED',
  queryFailed: 'TROUPE_PBFT_MACHINE_FAILED',
  closed: 'TROUPE_PBFT_CLOSED',
  refused: 'TROUPE_PBFT_REFUSED',
  compacted: 'TROUPE_PBFT_COMPACTED',
});
