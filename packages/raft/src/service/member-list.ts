/**
 * Compares the members that `start` was given with those of the group. The stores decide who is a member, so a list that
 * differs from them has no effect, and the caller must learn that.
 */
import { type NodeId, TroupeError } from '@troupe/protocol';
import { majorityOf } from '@troupe/quorum';
import { findMembers, type Lifetime, memberStatuses } from '@troupe/service-kit';
import { membersOf, type RaftStatus } from '../index.ts';
import type { MemberRef, Members } from './client/members.ts';
import { groupName } from './launcher.ts';

/** On threads, logs a warning if the list is outdated. A listed name without a store has already failed the start. */
export function warnIfOutdated({ host, name }: Lifetime, statuses: readonly RaftStatus[]): void {
  const newest = statuses.reduce((one, other) => (other.lastLogIndex > one.lastLogIndex ? other : one));
  const members = membersOf(newest.configuration);
  const started = statuses.map(({ self }) => self);
  const missing = members.filter((id) => !started.includes(id));
  const idle = started.filter((id) => !members.includes(id));
  if (missing.length + idle.length === 0) return;
  host.log.warn(
    { name, missing, idle },
    "the members that Raft was started with differ from the cluster's configuration: missing members are not running",
  );
}

/**
 * Across processes, rejects a list with a name that has neither founded nor joined the group. This member may have missed
 * a join while it was down, so only a majority can show that. Without one, the names are logged and the start succeeds.
 *
 * @param own the status of this process's member
 * @param former everyone that its store has seen as a member, or undefined if it does not know the founders
 * @throws (rejects) TROUPE_GROUP_MISMATCH
 */
export async function mustListOnlyMembers(
  { host, name }: Lifetime,
  members: Members,
  listed: readonly NodeId[],
  own: RaftStatus,
  former: readonly NodeId[] | undefined,
): Promise<void> {
  const unknownTo = (statuses: readonly RaftStatus[]): NodeId[] => {
    const known = [...(former ?? []), ...statuses.flatMap(({ configuration }) => membersOf(configuration))];
    return listed.filter((id) => !known.includes(id));
  };
  if (unknownTo([own]).length === 0) return;
  for (const [id, ref] of await findMembers<MemberRef>(host, groupName(name)))
    if (!members.has(id)) members.add(id, ref);
  const answers = await memberStatuses(host, members.ids, {}, (id, timeout) => members.statusOf(id, timeout));
  const statuses = [own, ...answers.values()].filter((status): status is RaftStatus => !(status instanceof Error));
  const unknown = unknownTo(statuses);
  if (unknown.length === 0) return;
  const hasMajority = ({ configuration: { voters } }: RaftStatus): boolean =>
    voters.filter((id) => statuses.some(({ self }) => self === id)).length >= majorityOf(voters.length);
  if (former === undefined || !statuses.every(hasMajority))
    return host.log.warn({ name, unknown }, 'these listed processes are not known to be members of the Raft group');
  const theirs = membersOf(own.configuration);
  throw new TroupeError(
    'TROUPE_GROUP_MISMATCH',
    `Cannot start '${name}' with the processes ${listed.join(', ')}: the stored group has the members ${theirs.join(', ')}, and listing ${unknown.join(', ')} does not add a member. Start every process with the group's members in 'processes', and call handle.addMember for each new process.`,
    { data: { group: name, members: listed, theirs } },
  );
}
