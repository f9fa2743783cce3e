/** Starts a cluster, or attaches to one that is running. */
import { isRef, memberName, mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { type ClientHost, type ClientOwner, clientHost } from '@troupe/service-kit';
import { membershipError, SWIM_DEFAULTS, type SwimSettings, swim } from '../index.ts';
import { Membership, timeoutOf, type WaitOptions } from './handle.ts';
import {
  groupOf,
  type MemberOptions,
  type MemberRef,
  planMember,
  type Subscriber,
  spawnMember,
  unknownMember,
} from './member.ts';

/** The options of {@link start}. Times are in milliseconds. */
export interface StartOptions extends Partial<SwimSettings>, WaitOptions {
  /** Node names, with one member of the same id on each. Or, by member id, a node name or the member's options. */
  readonly nodes: readonly string[] | Readonly<Record<string, string | MemberOptions>>;
  /** An actor that receives the events of every member that the handle starts. */
  readonly subscriber?: Subscriber;
}

/** The options of {@link attach}. */
export interface AttachOptions {
  /** @default 'membership' */
  readonly cluster?: string;
  /** Follows only this member's view. By default, the handle prefers a member on its own node and switches when that fails. */
  readonly member?: string;
}

/**
 * Starts the founding members of a cluster and resolves when all are active. If one cannot start, all are stopped.
 *
 * @param owner a system or an actor's `ctx`, which supervises the members
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS, TROUPE_MEMBERSHIP_DUPLICATE_MEMBER,
 * TROUPE_MEMBERSHIP_TIMEOUT; as `spawn` does
 * @example
 * await using cluster = await start(system, { nodes: ['n1', 'n2', 'n3'] });
 * cluster.watch((event) => console.log(event));
 */
export async function start(owner: ClientOwner, options: StartOptions): Promise<Membership> {
  const host = clientHost(owner);
  mustHaveOnly('membership.start', options, ['nodes', 'subscriber', 'timeout', ...Object.keys(SWIM_DEFAULTS)]);
  const timeout = timeoutOf(options);
  const { nodes, subscriber, timeout: _, ...given } = options;
  if (subscriber !== undefined && !isRef(subscriber)) throw optionInvalid('subscriber', 'an actor ref', subscriber);
  const founders = foundersOf(nodes);
  const ids = founders.map(([id]) => id as NodeId);
  const { settings } = swim.init({ ...given, self: ids[0] as NodeId, nodes: ids }, undefined);
  if (settings.resolver?.strategy === 'static-quorum' && settings.resolver.size > ids.length)
    throw optionInvalid('resolver.size', `at most the number of members (${ids.length})`, settings.resolver.size);
  const plans = founders.map(([id, member]) => planMember({ ...settings, self: id as NodeId, nodes: ids }, member));

  const spawned = await Promise.allSettled(plans.map((plan) => spawnMember(host, plan, subscriber)));
  const owned = spawned.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
  const observers = { ids: idsByPreference(host, settings.cluster, owned), isPinned: false };
  const handle = new Membership({ owner, settings, observers, owned, subscriber });
  try {
    for (const outcome of spawned) if (outcome.status === 'rejected') throw outcome.reason;
    await handle.until(({ serving }) => serving && ids.every((id) => handle.member(id)?.status === 'active'), {
      timeout,
    });
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

const attached = new WeakMap<ClientHost, Map<string, Promise<Membership>>>();

/**
 * Returns a handle to a running cluster. The same owner and options get the same handle until it is closed, so an actor can
 * call this in each handler. The handle closes when its owner stops or restarts.
 *
 * @throws (rejects) TROUPE_MEMBERSHIP_UNAVAILABLE if the cluster is not running, TROUPE_MEMBERSHIP_UNKNOWN_MEMBER
 * @example
 * const isScheduler = (await attach(ctx)).holder('scheduler')?.id === ctx.node;
 */
export async function attach(owner: ClientOwner, options: AttachOptions = {}): Promise<Membership> {
  const host = clientHost(owner);
  mustHaveOnly('membership.attach', options, ['cluster', 'member']);
  const { cluster = SWIM_DEFAULTS.cluster, member } = options;
  if (typeof cluster !== 'string') throw optionInvalid('cluster', 'a string', cluster);
  if (member !== undefined && typeof member !== 'string') throw optionInvalid('member', 'a string', member);
  const handles = attached.get(host) ?? new Map<string, Promise<Membership>>();
  attached.set(host, handles);
  const key = JSON.stringify([cluster, member]);
  const known = handles.get(key);
  if (known !== undefined) {
    const handle = await known;
    if (!handle.closed) return handle;
    if (handles.get(key) !== known) return await attach(owner, options);
  }
  const opening = host.detached(() => open(owner, cluster, member));
  handles.set(key, opening);
  opening.catch(() => handles.delete(key));
  return await opening;
}

async function open(owner: ClientOwner, cluster: string, member: string | undefined): Promise<Membership> {
  const host = clientHost(owner);
  const refs = (await host.find(groupOf(cluster))) as readonly MemberRef[];
  const settings = await Promise.any(refs.map((ref) => settingsOf(host, ref))).catch(() => {
    const message = `Cannot attach to cluster '${cluster}': no member is running. Call start() first, or check the name.`;
    throw membershipError('TROUPE_MEMBERSHIP_UNAVAILABLE', message, { cluster });
  });
  const ids = idsByPreference(host, cluster, refs);
  if (member !== undefined && !ids.includes(member)) throw unknownMember(cluster, member);
  const observers = member === undefined ? { ids, isPinned: false } : { ids: [member], isPinned: true };
  const handle = new Membership({ owner, settings, observers, owned: [], subscriber: undefined });
  try {
    await handle.until(({ members }) => members.length > 0);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

async function settingsOf(host: ClientHost, ref: MemberRef): Promise<SwimSettings> {
  const { state } = await host.detached(() => ref.ask.status());
  return state?.settings ?? Promise.reject(new Error('The member has not started.'));
}

/** Lists the members on the caller's node first. */
function idsByPreference(host: ClientHost, cluster: string, refs: readonly MemberRef[]): string[] {
  const prefix = memberName(groupOf(cluster), '' as NodeId);
  const sorted = refs.toSorted((a, b) => Number(b.node === host.node) - Number(a.node === host.node));
  return sorted.map(({ name = '' }) => name.slice(prefix.length));
}

function foundersOf(nodes: StartOptions['nodes']): [id: string, member: MemberOptions][] {
  if (typeof nodes !== 'object' || nodes === null)
    throw optionInvalid('nodes', "a list of node names, or members by id such as { a: 'n1' }", nodes);
  if (!Array.isArray(nodes))
    return Object.entries(nodes).map(([id, member]) => [id, typeof member === 'string' ? { node: member } : member]);
  const id = nodes.find((node, index) => nodes.indexOf(node) !== index);
  if (id === undefined) return nodes.map((node) => [node, {}]);
  const message = `The member id '${String(id)}' occurs twice in nodes. To run two members on one node, use { a: 'n1', b: 'n1' }.`;
  throw membershipError('TROUPE_MEMBERSHIP_DUPLICATE_MEMBER', message, { id });
}
