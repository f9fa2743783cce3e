import type { ErrorCode } from '@troupe/protocol';

/** The error codes of the Raft core and its state machines, with their meanings. */
export const RAFT_ERRORS = {
  TROUPE_RAFT_FOREIGN_STORE:
    'The store belongs to another member or cluster. Give each member its own store. A joining member starts with an empty one.',
  TROUPE_RAFT_MACHINE_INVALID:
    'A state machine’s snapshot did not return bytes, or its restore returned a promise. Both must be synchronous. For a large state, use snapshotInTurns and restoreInTurns.',
  TROUPE_RAFT_SNAPSHOT_MALFORMED:
    'A log snapshot is damaged, or was written by another machine or version. Start the member with the machine that wrote it, or with an empty store under a new id.',
} as const satisfies Readonly<Record<ErrorCode, string>>;
