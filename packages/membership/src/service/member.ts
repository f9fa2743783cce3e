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
import { membershipError, type Profile, type Swim, type SwimOptions, swim } from '../index.ts';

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
  try {
    return await host.spawn(SwimMember, start, { node, name: memberName(group, self), offer: group });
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

export function unknownMember(cluster: string, id: string): Error {
  const message = `Cluster '${cluster}' has no running member '${String(id)}'. Check the id against the view.`;
  return membershipError('TROUPE_MEMBERSHIP_UNKNOWN_MEMBER', message, { id, cluster });
}
