/**
 * Gets the machine's whole state for a backup. Copying blocks a member's thread, which could cost a leader its
 * leadership, so a follower is asked if possible. Followers that are restoring a log snapshot or have a failing disk
 * are skipped.
 */
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { answerOf, type MemberAnswer } from '@troupe/replication';
import { isUnsendable, type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import type { RaftStatus } from '../../index.ts';
import type { Members } from './members.ts';
import type { RaftReader } from './raft-group.ts';
import { clientErrors } from './rejections.ts';

type Copy = Extract<MemberAnswer<unknown>, { kind: 'copy' }>;

/** @throws (rejects) the errors of a read, or TROUPE_ASK_TIMEOUT if the follower uses up the timeout */
export async function copyFrom(
  members: Members,
  leader: RaftReader,
  statuses: ReadonlyMap<NodeId, RaftStatus | Error>,
  { timeout = TIMEOUT_DEFAULT, ...options }: RequestOptions,
): Promise<Copy> {
  const { signal } = options;
  const deadline = members.now() + timeout;
  const follower = furthestFollower(statuses);
  if (follower !== undefined) {
    const request = { kind: 'read', queries: [{ kind: 'copy' }], consistency: 'read-index' } as const;
    const outcome = await members.askWhileOpen(follower, request, timeout, signal);
    if (outcome.kind === 'replied') {
      if (outcome.reply.kind === 'read') return copyIn(outcome.reply.answers[0] as MemberAnswer<unknown>);
    } else {
      // With no time left, the leader would block its thread for a copy that no caller waits for.
      const isLate = isTroupeError(outcome.error, 'TROUPE_ASK_TIMEOUT');
      if (isLate || isUnsendable(outcome.error) || signal?.aborted === true) throw outcome.error;
    }
  }
  const left = Math.max(0, deadline - members.now());
  return copyIn(await leader.read({ kind: 'copy' }, { ...options, timeout: left }));
}

function furthestFollower(statuses: ReadonlyMap<NodeId, RaftStatus | Error>): NodeId | undefined {
  let best: RaftStatus | undefined;
  for (const status of statuses.values()) {
    if (status instanceof Error || status.role === 'leader' || status.isRestoring || status.diskFailure !== null)
      continue;
    if (status.configuration.witnesses.includes(status.self)) continue;
    if (best === undefined || status.lastApplied > best.lastApplied) best = status;
  }
  return best?.self;
}

function copyIn(answer: MemberAnswer<unknown>): Copy {
  if (answer.kind === 'copy') return answer;
  answerOf(answer, clientErrors);
  throw new TypeError(`A member answered a backup request with '${answer.kind}'.`);
}
