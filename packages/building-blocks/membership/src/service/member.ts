/** The actor that runs one member, and how members are spawned and found. */
import {
  type CoreProtocol,
  type CoreSubscriber,
  defineCore,
  memberName,
  mustHaveOnly,
  type OwnedRef,
  type Ref,
} from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import { RESTART_BACKOFF } from '@troupe/service-kit/internal';
import { membershipError, type Profile, type Swim, type SwimOptions, swim, type View } from '../index.ts';

export const SwimMember = defineCore(import.meta, 'SwimMember', swim, { startsAlone: true });

export type MemberRef = Ref<CoreProtocol<Swim>>;
export type OwnedMemberRef = OwnedRef<CoreProtocol<Swim>>;

/** An actor with an `indication({ node, indication })` handler. `node` is the id of the member that saw the event. */
export type Subscriber = Ref<CoreSubscriber<Swim>>;

/** Where a member runs, and its initial role and metadata. */
export interface MemberOptions extends Partial<Profile> {
  /** The node (thread) to run on. @default the member's id */
  readonly node?: string;
}

/** A validated member that is ready to be spawned. */
export interface MemberPlan {
  readonly node: string;
  readonly options: SwimOptions & { readonly cluster: string };
}

/** The prefix of the members' actor names, and the key under which they register with the receptionist. */
export function groupOf(cluster: string): string {
  return `swim:${cluster}`;
}

/** The key under which the members of a cluster of processes register. */
export function processKeyOf(cluster: string): string {
  return `troupe/cluster/membership/${cluster}`;
}

/** Returns the id of the member that an actor runs. */
export function idOf(cluster: string, { name = '' }: Ref<unknown>): string {
  return name.slice(memberName(groupOf(cluster), '' as never).length);
}

/** @throws (rejects) if the member is not running */
export type FindMember = (id: string) => Promise<MemberRef>;

/** @throws TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS */
export function planMember(shared: MemberPlan['options'], member: MemberOptions): MemberPlan {
  mustHaveOnly('a member', member, ['node', 'role', 'metadata']);
  const { node = shared.self, ...profile } = member;
  const options = { ...shared, ...profile };
  swim.init(options, undefined);
  return { node, options };
}

/** @throws (rejects) TROUPE_MEMBERSHIP_DUPLICATE_MEMBER; as `spawn` does */
export async function spawnMember(
  host: ClientHost,
  { node, options }: MemberPlan,
  subscriber: Subscriber | undefined,
): Promise<OwnedMemberRef> {
  const { cluster, self } = options;
  const group = groupOf(cluster);
  const start = { group, options, ...(subscriber && { subscriber }) };
  const spawning = host.spawn(SwimMember, start, {
    node,
    name: memberName(group, self),
    offer: group,
    backoff: RESTART_BACKOFF,
  });
  return await unlessDuplicate(cluster, self, spawning);
}

/** @throws (rejects) TROUPE_MEMBERSHIP_DUPLICATE_MEMBER if the member's name is taken */
export async function unlessDuplicate<R>(cluster: string, self: string, spawning: Promise<R>): Promise<R> {
  try {
    return await spawning;
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_NAME_TAKEN')) throw error;
    throw membershipError(
      'TROUPE_MEMBERSHIP_DUPLICATE_MEMBER',
      `Cannot start member '${self}': it is already running in cluster '${cluster}'. Use membership.attach, or choose another id or 'name'.`,
      { id: self, cluster },
    );
  }
}

/** @throws (rejects) TROUPE_MEMBERSHIP_UNKNOWN_MEMBER */
export async function findMember(host: ClientHost, cluster: string, id: string): Promise<MemberRef> {
  const ref = await host.whereis<MemberRef>(memberName(groupOf(cluster), id as never));
  if (ref === undefined) throw unknownMember(cluster, id);
  return ref;
}

/** Tells a member that is down, and may return, from an id that the cluster does not have. A process returns even after it has left. */
export function notRunningMember(cluster: string, id: string, { members }: View, isClustered = false): Error {
  if (!members.some((member) => member.id === id && (isClustered || member.status !== 'left')))
    return unknownMember(cluster, id);
  const message = `Member '${id}' of cluster '${cluster}' is down or out of contact. Retry when it is active.`;
  return membershipError('TROUPE_MEMBERSHIP_UNAVAILABLE', message, { id, cluster });
}

export function unknownMember(cluster: string, id: string): Error {
  const message = `Cluster '${cluster}' has no running member '${String(id)}'. Check the id against the view.`;
  return membershipError('TROUPE_MEMBERSHIP_UNKNOWN_MEMBER', message, { id, cluster });
}
