/**
 * All that the machine is, for a backup. It takes a member's thread for as long as that takes to copy, and a leader that
 * falls silent for so long is replaced: so a follower does it, which asks the leader up to where it must have applied. One that is
 * still restoring a log snapshot would answer only after that, and one whose disk fails not before that is mended.
 */
import { isTroupeError, type NodeId } from '@troupe/protocol';
import type { RaftStatus } from '@troupe/raft';
import type { MemberAnswer } from '@troupe/replication';
import { answerOf, type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/replication';
import type { Members } from './members.ts';
import { isUnsendable, type RaftReader } from './raft-group.ts';
import { clientErrors } from './rejections.ts';

type Copy = Extract<MemberAnswer<unknown>, { kind: 'copy' }>;

/** @throws (rejects) as a read does; TROUPE_ASK_TIMEOUT where the follower takes all the time */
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
      // With no time left, the leader would fall silent for a copy that nobody waits for.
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
  throw new TypeError(`Expected a copy, got '${answer.kind}'.`);
}
