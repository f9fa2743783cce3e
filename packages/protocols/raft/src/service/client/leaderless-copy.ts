/**
 * Backups of a group whose disks reject writes. Such a group cannot elect a leader, so it has no linearizable reads. But
 * its log has stopped growing, and the statuses of a majority can prove that one member has applied every command that
 * was acknowledged.
 */
import type { AskMember, MemberAnswer, MemberQuery } from '@troupe/replication';
import { type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import type { RaftStatus } from '../../index.ts';
import { answered, type Members, type Statuses } from './members.ts';

const LOST = { kind: 'copy-lost' } as const;

/** Returns undefined if the group can still commit, or if no member is known to be complete. */
export function leaderlessSource(
  members: Members,
  statuses: Statuses,
  askStatuses: () => Promise<Statuses>,
): AskMember | undefined {
  const all = answered(statuses);
  const writable = all.filter(({ diskFailure }) => diskFailure === null);
  const source = all.find((each) => isComplete(each, all));
  if (source === undefined || writable.length === all.length || isMajority(source, writable)) return undefined;
  const read = async (query: MemberQuery<never>, { timeout = TIMEOUT_DEFAULT, signal }: RequestOptions) => {
    const request = { kind: 'read', queries: [query], consistency: 'stale' } as const;
    const outcome = await members.askWhileOpen(source.self, request, timeout, signal);
    if (outcome.kind !== 'replied' && (signal?.aborted === true || !members.isOpen)) throw outcome.error;
    const isRead = outcome.kind === 'replied' && outcome.reply.kind === 'read';
    return isRead ? (outcome.reply.answers[0] as MemberAnswer<unknown>) : LOST;
  };
  return async (query, options) => {
    const answer = await read(query, options);
    if (answer.kind !== 'copy-position') return answer;
    // The member may have restarted, or the disks may have been freed, since the first proof.
    const now = answered(await askStatuses());
    const isProven = now.some((each) => each.self === source.self && isComplete(each, now));
    const position = await read({ kind: 'position' }, options);
    return isProven && position.kind === 'position' && position.index === answer.index ? answer : LOST;
  };
}

/** Whether no leader can have acknowledged a command that `source` has not applied. */
export function isComplete(source: RaftStatus, all: readonly RaftStatus[]): boolean {
  const { self, configuration, lastApplied, commitTerm } = source;
  if (source.isRestoring || !configuration.voters.includes(self) || configuration.witnesses.includes(self))
    return false;
  // A leader knows every commit of its own term, and a later leader commits nothing before an entry of its term.
  const hasLed = source.resignedTerm === commitTerm || (source.role === 'leader' && source.term === commitTerm);
  const rulesOutCommit = (other: RaftStatus): boolean =>
    `${other.configuration.voters}` === `${configuration.voters}` &&
    (other.durableIndex <= lastApplied || (hasLed && (other.durableTerm ?? other.term) <= commitTerm));
  return isMajority(source, all.filter(rulesOutCommit));
}

function isMajority({ configuration: { voters, outgoing } }: RaftStatus, some: readonly RaftStatus[]): boolean {
  return [voters, outgoing].every(
    (ids) => ids.length === 0 || 2 * some.filter(({ self }) => ids.includes(self)).length > ids.length,
  );
}
