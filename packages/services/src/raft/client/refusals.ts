/** What a refusal, the end of its time or of its signal means to the caller: that it is tried again, or an error with a code. */
import type { NodeId } from '@troupe/protocol';
import type { RaftReply, RefusalReason } from '@troupe/raft';
import { type RaftErrorCode, raftError } from '../errors.ts';

export type Refused = Extract<RaftReply, { kind: 'refused' }>;

/** Undefined: it may be otherwise soon, or at another member. */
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

export function refusalError({ reason, detail, leader }: Refused, node: NodeId): Error | undefined {
  const code = CODES[reason];
  return code === undefined ? undefined : raftError(code, sentence(detail), { reason, leader, node });
}

/** Of a request to one member alone. */
export function finalRefusalError(refused: Refused, node: NodeId): Error {
  const { reason, detail, leader } = refused;
  const error = refusalError(refused, node);
  if (error !== undefined) return error;
  const code: RaftErrorCode =
    reason === 'disk-failed'
      ? 'TROUPE_RAFT_DISK_FAILED'
      : reason === 'not-for-this-role'
        ? 'TROUPE_RAFT_ROLE'
        : reason === 'too-many-outstanding'
          ? 'TROUPE_RAFT_OVERLOADED'
          : 'TROUPE_RAFT_NO_LEADER';
  return raftError(code, sentence(detail), { reason, leader, node });
}

/** The core says what it expected and got, without a capital and a full stop. */
function sentence(detail: string): string {
  if (detail.startsWith('Expected')) return detail;
  return `Expected ${detail}.`;
}

export function cancelled(signal: AbortSignal | undefined): Error {
  return raftError(
    'TROUPE_RAFT_CANCELLED',
    'Expected the signal not to be aborted before the answer came; it was.',
    {},
    signal?.reason,
  );
}

/** @param last how the last attempt ended: a refusal, or an error */
export function outcomeUnknown(error: unknown, last: unknown): Error {
  const why = error instanceof Error ? error.message : `Its time is over. ${saidBy(last)}`;
  return raftError(
    'TROUPE_RAFT_OUTCOME_UNKNOWN',
    `Expected an answer to what was proposed, got none. ${why} It may have been done, or may yet be: read before you repeat it.`,
    { last: saidBy(last) },
    error,
  );
}

/** Nothing was done. */
export function notInTime(last: unknown): Error {
  const said = saidBy(last);
  const reason = reasonIn(last);
  if (reason === 'disk-failed')
    return raftError('TROUPE_RAFT_DISK_FAILED', `Expected a leader whose disk writes, got none in time. ${said}`, {
      last: said,
    });
  if (reason === 'too-many-outstanding')
    return raftError('TROUPE_RAFT_OVERLOADED', `Expected room at the leader, got none in time. ${said}`, {
      last: said,
    });
  return raftError(
    'TROUPE_RAFT_NO_LEADER',
    `Expected a leader to take the request in time, got none; nothing of it was done. ${said} Look at handle.status(): a quorum must run.`,
    { last: said },
    last instanceof Error ? last : undefined,
  );
}

export function reasonIn(last: unknown): unknown {
  return (last as { reason?: unknown } | undefined)?.reason;
}

function saidBy(last: unknown): string {
  if (last === undefined) return 'No member has answered yet.';
  if (last instanceof Error) return `The last attempt ended with: ${last.message}`;
  const { reason, detail } = last as { reason?: string; detail?: string };
  return `The last attempt ended with: ${reason ?? 'an unknown outcome'}${detail === undefined ? '' : ` (${detail})`}.`;
}
