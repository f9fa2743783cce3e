/** Maps a member's rejection to a retry or to an error with a code. */
import type { NodeId } from '@troupe/protocol';
import { ClientErrors } from '@troupe/replication';
import type { RaftReply, RefusalReason } from '../../index.ts';
import { type RaftErrorCode, raftError } from '../errors.ts';

export type Rejection = Extract<RaftReply, { kind: 'refused' }>;

/** The errors of the shared client, with Raft's codes. */
export const clientErrors = new ClientErrors({
  noLeader: 'TROUPE_RAFT_NO_LEADER',
  outcomeUnknown: 'TROUPE_RAFT_OUTCOME_UNKNOWN',
  cancelled: 'TROUPE_RAFT_CANCELLED',
  overloaded: 'TROUPE_RAFT_OVERLOADED',
  diskFailed: 'TROUPE_RAFT_DISK_FAILED',
  commandTooLarge: 'TROUPE_RAFT_COMMAND_TOO_LARGE',
  commandMalformed: 'TROUPE_RAFT_COMMAND_MALFORMED',
  resultMalformed: 'TROUPE_RAFT_RESULT_MALFORMED',
  queryFailed: 'TROUPE_RAFT_QUERY_FAILED',
  closed: 'TROUPE_RAFT_CLOSED',
  refused: 'TROUPE_RAFT_REFUSED',
  compacted: 'TROUPE_RAFT_COMPACTED',
});

/** Undefined means that a retry may succeed, later or at another member. */
const CODES: { readonly [R in RefusalReason]: RaftErrorCode | undefined } = {
  'not-leader': undefined,
  transferring: undefined,
  'too-many-outstanding': undefined,
  'disk-failed': undefined,
  'not-for-this-role': undefined,
  'command-too-large': 'TROUPE_RAFT_COMMAND_TOO_LARGE',
  'malformed-request': 'TROUPE_RAFT_INVALID_CHANGE',
  'invalid-change': 'TROUPE_RAFT_INVALID_CHANGE',
  'change-in-progress': 'TROUPE_RAFT_CHANGE_IN_PROGRESS',
  'no-lease': 'TROUPE_RAFT_NO_LEASE',
  'not-heard': 'TROUPE_RAFT_TRANSFER_FAILED',
};

/** The codes of retryable rejections, for requests that cannot be retried elsewhere. */
const FINAL_CODES: { readonly [R in RefusalReason]?: RaftErrorCode } = {
  'disk-failed': 'TROUPE_RAFT_DISK_FAILED',
  'not-for-this-role': 'TROUPE_RAFT_ROLE',
  'too-many-outstanding': 'TROUPE_RAFT_OVERLOADED',
};

/** Returns the caller's error, or undefined if the request should be retried. */
export function rejectionError({ reason, detail, leader }: Rejection, node: NodeId): Error | undefined {
  const code = CODES[reason];
  return code === undefined ? undefined : raftError(code, detail, { reason, leader, node });
}

/** Returns the caller's error for a request that was meant for this member only. */
export function finalRejectionError({ reason, detail, leader }: Rejection, node: NodeId): Error {
  return raftError(CODES[reason] ?? FINAL_CODES[reason] ?? 'TROUPE_RAFT_NO_LEADER', detail, { reason, leader, node });
}
