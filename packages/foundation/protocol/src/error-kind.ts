/** Sorts error codes into a few kinds, so that a caller can write one retry loop for all services. */

/**
 * How a caller can react to an error.
 *
 * - `cancelled`: the caller's signal aborted.
 * - `timeout`: the caller's timeout expired.
 * - `unavailable`: too few members or servers could be reached.
 * - `not-running`: no service or actor with that name is running.
 * - `closed`: the handle or its owner has been closed.
 * - `outcome-unknown`: the call may have taken effect, or may still.
 * - `overloaded`: a queue or a limit is full.
 * - `invalid`: an argument, option or definition is wrong.
 * - `failed`: any other failure.
 */
export type ErrorKind =
  | 'cancelled'
  | 'timeout'
  | 'unavailable'
  | 'not-running'
  | 'closed'
  | 'outcome-unknown'
  | 'overloaded'
  | 'invalid'
  | 'failed';

/** The endings of the codes of each kind. The first match counts, and a code without a match is `failed`. */
const ENDINGS: readonly (readonly [ErrorKind, string])[] = [
  ['failed', 'STEP_TIMEOUT RECORD_MALFORMED SNAPSHOT_MALFORMED CONTROL_MALFORMED CORE_OVERLOADED'],
  ['outcome-unknown', 'OUTCOME_UNKNOWN ABANDONED ASK_LOST NODE_DOWN COMPUTE_LOST RESULT_MALFORMED'],
  ['cancelled', 'CANCELLED'],
  ['timeout', 'TIMEOUT'],
  ['unavailable', 'UNAVAILABLE UNREACHABLE NO_LEADER NO_ROUTEE PARTITIONED DISK_FAILED GROUP_INCOMPLETE'],
  ['unavailable', 'CHANGE_IN_PROGRESS NOT_CAUGHT_UP QUORUM_SILENT ENTITY_MOVED VERSION_NOT_YET'],
  ['not-running', 'NOT_RUNNING NOT_STARTED DEAD_REF'],
  ['closed', 'CLOSED STOPPED'],
  ['overloaded', 'OVERLOADED MAILBOX_FULL COMPUTE_FULL STASH_FULL MEMORY_FULL COMMIT_CONFLICT'],
  ['invalid', 'INVALID MALFORMED OPTIONS TOO_LARGE VALUE_REFUSED NOT_PLAIN_DATA NAME_TAKEN MISMATCH DUPLICATE'],
  ['invalid', 'INVALID_CHANGE DUPLICATE_MEMBER NOT_MEMBER UNKNOWN_MEMBER MEMBER_UNKNOWN NODE_UNKNOWN GROUP_UNKNOWN'],
  ['invalid', 'UNKNOWN_HANDLER PARTICIPANT_UNKNOWN ID_CONFLICT READ_ONLY WRONG_LEVEL WRONG_RING TOO_FEW_REPLICAS'],
  ['invalid', 'FOREIGN_STORE FOREIGN_DIRECTORY STORE_OUTDATED OTHER_MACHINE STORAGE_OWNER KEYS_FOREIGN KEYS_MISSING'],
];

const PATTERNS = ENDINGS.map(([kind, endings]) => [kind, new RegExp(`_(?:${endings.replaceAll(' ', '|')})$`)] as const);

/** Returns the kind that errors with this code have, unless they were created with another. */
export function kindOfCode(code: string): ErrorKind {
  return PATTERNS.find(([, pattern]) => pattern.test(code))?.[0] ?? 'failed';
}
