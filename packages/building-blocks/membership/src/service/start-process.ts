/** Starts this process's member of a cluster of processes, or attaches to such a cluster. */
import { memberName, optionInvalid, type Ref, System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { type ClientHost, createError, type Lifetime, spawnReachable } from '@troupe/service-kit';
import { RESTART_BACKOFF } from '@troupe/service-kit/internal';
import { membershipError } from '../index.ts';
import { Membership, type WaitOptions } from './handle.ts';
import {
  type FindMember,
  groupOf,
  idOf,
  type MemberRef,
  notRunningMember,
  type OwnedMemberRef,
  processKeyOf,
  unknownMember,
  unlessDuplicate,
} from './member.ts';
import { ProcessMember, type ProcessMemberRef, type ProcessSettings, type ProcessStart } from './process-member.ts';

const ASK = { timeout: 2_000 } as const;

/** Resolves when the member is active. It does not wait for other processes to start. */
export async function startProcess(lifetime: Lifetime, start: ProcessStart, wait: WaitOptions): Promise<Membership> {
  const { host, name } = lifetime;
  const { self, settings, subscriber, founders } = start;
  const cluster = host.owner instanceof System ? host.owner.cluster : undefined;
  if (cluster === undefined) throw optionInvalid('the owner', "a system, because 'processes' is given", 'a ctx');
  const running = await host.find(processKeyOf(name));
  const theirs = (await settingsAmong(host, running).catch(() => start)).founders;
  if (JSON.stringify(theirs) !== JSON.stringify(founders)) {
    const message = `Cluster '${name}' runs with the processes [${theirs}], but this process lists [${founders}]. Use the same list everywhere. A process that is not listed can still join.`;
    throw createError('TROUPE_GROUP_MISMATCH', message, { group: name });
  }
  const options = {
    name: memberName(groupOf(name), self as NodeId),
    offer: processKeyOf(name),
    backoff: RESTART_BACKOFF,
  };
  const ref = await unlessDuplicate(name, self, spawnReachable(host, ProcessMember, start, options));
  const owned = [ref as unknown as OwnedMemberRef];
  const observers = { ids: [self], isPinned: true };
  const find = finderOf(lifetime, [...running, ref]);
  const handle = new Membership(lifetime, { settings, observers, owned, subscriber, find, isClustered: true });
  const stopWatching = cluster.watch((view) => void host.detached(() => ref.ask.clusterChanged(view)).catch(() => {}));
  lifetime.onClose(stopWatching);
  await handle.until(() => handle.member(self)?.status === 'active', wait);
  return handle;
}

/** Returns undefined if no process runs a member. The handle follows this process's member, if it has one. */
export async function attachToProcesses(
  lifetime: Lifetime,
  member: string | undefined,
): Promise<Membership | undefined> {
  const { host, name } = lifetime;
  const own = await host.whereis(memberName(groupOf(name), host.process as NodeId));
  const refs = own !== undefined && member === undefined ? [own] : await host.find(processKeyOf(name));
  if (refs.length === 0) return undefined;
  const { settings, view } = await settingsAmong(host, refs).catch(() => {
    throw membershipError('TROUPE_MEMBERSHIP_UNAVAILABLE', `No member of cluster '${name}' answered. Retry later.`);
  });
  const ids = refs.map((ref) => idOf(name, ref));
  if (member !== undefined && !ids.includes(member)) throw notRunningMember(name, member, view, true);
  const observers = { ids: member === undefined ? ids : [member], isPinned: member !== undefined || own !== undefined };
  const find = finderOf(lifetime, refs);
  return new Membership(lifetime, { settings, observers, owned: [], subscriber: undefined, find, isClustered: true });
}

function settingsAmong(host: ClientHost, refs: readonly Ref<unknown>[]): Promise<ProcessSettings> {
  return Promise.any(
    refs.map(async (ref) => await host.detached(() => (ref as ProcessMemberRef).ask.settings(undefined, ASK))),
  );
}

/** Follows the receptionist, because its `find` waits for processes that do not answer. */
function finderOf(lifetime: Lifetime, first: readonly Ref<unknown>[]): FindMember {
  const { host, name } = lifetime;
  let listed: readonly Ref<unknown>[] = [];
  lifetime.onClose(
    host.watch(processKeyOf(name), (refs) => {
      listed = refs;
    }),
  );
  // The first list of a watch may lack the remote actors.
  return async (id) => {
    const ref = [...listed, ...first].find((each) => idOf(name, each) === id && host.isNodeUp(each));
    if (ref === undefined) throw unknownMember(name, id);
    return ref as MemberRef;
  };
}
