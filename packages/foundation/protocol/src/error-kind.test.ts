import { expect, it } from 'vitest';
import { TroupeError } from './error.ts';

it.each([
  ['TROUPE_RAFT_CANCELLED', 'cancelled'],
  ['TROUPE_LOCK_TIMEOUT', 'timeout'],
  ['TROUPE_SAGA_STEP_TIMEOUT', 'failed'],
  ['TROUPE_RAFT_NO_LEADER', 'unavailable'],
  ['TROUPE_ENTITY_NOT_STARTED', 'not-running'],
  ['TROUPE_PBFT_CLOSED', 'closed'],
  ['TROUPE_COMMIT_OUTCOME_UNKNOWN', 'outcome-unknown'],
  ['TROUPE_MAILBOX_FULL', 'overloaded'],
  ['TROUPE_STORAGE_FULL', 'failed'],
  ['TROUPE_RAFT_COMMAND_MALFORMED', 'invalid'],
  ['TROUPE_RAFT_RESULT_MALFORMED', 'outcome-unknown'],
] as const)('%s has the kind %s', (code, kind) => {
  const error = new TroupeError(code, 'text');
  expect(error.kind).toBe(kind);
  expect(Object.keys(error)).not.toContain('kind');
});

it('keeps another kind in an own property, which is sent with the error', () => {
  const error = new TroupeError('TROUPE_ASK_TIMEOUT', 'text', { kind: 'outcome-unknown' });
  expect({ ...error }).toMatchObject({ kind: 'outcome-unknown' });
});
