/**
 * Compares the members that `start` was given with those of the group. The stores decide who is a member, so a list that
 * differs from them has no effect, and the caller must learn that.
 */
import type { NodeId } from '@troupe/protocol';
import { findMembers, type Lifetime, memberStatuses } from '@troupe/service-kit';
import type { RecordKeeper } from '@troupe/service-kit/internal';
import { membersOf, type RaftStatus } from '../index.ts';
import { answered, type MemberRef, type Members } from './client/members.ts';
import { groupName } from './launcher.ts';
import type { MemberActors } from './member-actors.ts';
import { remoteStatuses } from './store-age.ts';

/**
 * On threads, logs a warning if the list is outdated, and returns the listed members that have been removed. A listed name
 * without a store has already failed the start.
 */
export function warnIfOutdated({ host, name }: Lifetime, statuses: readonly RaftStatus[]): NodeId[] {
  const newest = statuses.reduce((one, other) => (other.lastLogIndex > one.lastLogIndex ? other : one));
  const members = membersOf(newest.configuration);
  const started = statuses.map(({ self }) => self);
  const missing = members.filter((id) => !started.includes(id));
  const idle = started.filter((id) => !members.includes(id));
  if (missing.length + idle.length === 0) return [];
  host.log.warn(
    { name, missing, idle },
    "the members that Raft was started with differ from the cluster's configuration: missing members are not running",
  );
  return idle;
}

/** Across processes, logs how the list and this process's member, if it has started one, differ from the group. */
export async function warnOfOwnMember(
  lifetime: Lifetime,
  machine: { readonly managesMembers?: boolean },
  roster: MemberActors,
  own: RaftStatus | undefined,
  listed: readonly NodeId[],
  former: readonly NodeId[] | undefined,
): Promise<void> {
  if (machine.managesMembers === true) return;
  if (own === undefined) return void warnIfNoMemberRuns(lifetime, roster).catch(() => {});
  warnIfRemoved(lifetime, own, roster.record);
  await warnOfUnknownNames(lifetime, roster.members, listed, own, former);
}

/**
 * Logs the listed names that have neither founded nor joined the group. They may be about to join. This
 * member may have missed a join while it was down, so it asks the others first.
 *
 * @param own the status of this process's member
 * @param former everyone that its store has seen as a member, or undefined if it does not know the founders
 */
async function warnOfUnknownNames(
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
  const unknown = unknownTo([own, ...answered(answers)]);
  if (unknown.length === 0) return;
  host.log.warn(
    { name, unknown, members: membersOf(own.configuration) },
    'these listed processes are not known to be members of the Raft group, and hold no replica: call handle.addMember for each',
  );
}

/** Logs that this process has started a former member. One that was removed while it was down learns it from the record. */
function warnIfRemoved({ host, name }: Lifetime, { self }: RaftStatus, record: RecordKeeper): void {
  if (record.intentOf(self) !== 'removed') return;
  host.log.warn(
    { name, member: self },
    'this member was removed from the Raft group, and receives no data: stop its process, or call handle.addMember',
  );
}

/**
 * Logs that an unlisted process without a store is a member. It is not rejected, because a program may start like this in
 * order to replace its own member.
 */
async function warnIfNoMemberRuns({ host, name }: Lifetime, roster: MemberActors): Promise<void> {
  const member = host.process as NodeId;
  const leader = (await remoteStatuses(host, groupName(name))).find(({ role }) => role === 'leader');
  if (leader === undefined || !membersOf(leader.configuration).includes(member) || (await roster.running(member)))
    return;
  host.log.error(
    { name, member },
    'this process is a member of the Raft group, but has no store and is not ready: check the mount, start with storage.join, or call handle.replaceMember',
  );
}
