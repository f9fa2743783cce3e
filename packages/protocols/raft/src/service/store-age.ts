/**
 * Compares a member's log with what the member is known to have stored. The record of the group misses a copy that is
 * only seconds old, and a copy of the log's files alone.
 */
import type { NodeId } from '@troupe/protocol';
import { askMember, type ClientHost, findMembers, type GroupName } from '@troupe/service-kit';
import type { RaftStatus } from '../index.ts';
import type { MemberRef } from './client/members.ts';

const ASK = { timeout: 500 } as const;

/** Returns an index that a member's log will always reach. Later entries may be truncated, or lost in a crash. */
export const positionOf = ({ commitIndex, durableIndex }: RaftStatus): number => Math.min(commitIndex, durableIndex);

/** Returns the statuses of the members in other processes that answer promptly. */
export async function remoteStatuses(host: ClientHost, name: GroupName): Promise<RaftStatus[]> {
  const others = [...(await findMembers<MemberRef>(host, name))].filter(([id]) => id !== host.process);
  const outcomes = await Promise.all(others.map(([, ref]) => askMember(host, ref, { kind: 'status' }, ASK)));
  return outcomes.flatMap((each) =>
    each.kind === 'replied' && each.reply.kind === 'status' ? [each.reply.status] : [],
  );
}

/** Returns the leaders to which a member has acknowledged committed entries after `lastIndex`. */
export function leadersAhead(statuses: readonly RaftStatus[], member: NodeId, lastIndex: number): NodeId[] {
  const isAhead = ({ progress, commitIndex }: RaftStatus): boolean =>
    progress.some(({ node, matchIndex }) => node === member && Math.min(matchIndex, commitIndex) > lastIndex);
  const term = Math.max(...statuses.map((status) => status.term));
  return statuses.filter((status) => status.term === term && isAhead(status)).map(({ self }) => self);
}
