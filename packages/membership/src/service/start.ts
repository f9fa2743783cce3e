/** Starts a cluster, or attaches to one that is running. */
import { isRef, memberName, optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  attachService,
  type ClientHost,
  type ClientOwner,
  checkRequestOptions,
  type Lifetime,
  mustBeInMemory,
  type NameOptions,
  serviceName,
  startService,
} from '@troupe/service-kit';
import { membershipError, SWIM_DEFAULTS, type SwimSettings, swim, type View } from '../index.ts';
import { Membership, type WaitOptions } from './handle.ts';
import {
  groupOf,
  type MemberOptions,
  type MemberRef,
  planMember,
  type Subscriber,
  spawnMember,
  unknownMember,
} from './member.ts';

/** The options of {@link start}. `name` defaults to 'membership'. Times are in milliseconds. */
export interface StartOptions extends NameOptions, Partial<Omit<SwimSettings, 'cluster'>>, WaitOptions {
  /** Node names, with one member of the same id on each. Or, by member id, a node name or the member's options. */
  readonly nodes: readonly string[] | Readonly<Record<string, string | MemberOptions>>;
  /** Members keep no data on disk. @default 'memory' */
  readonly storage?: 'memory';
  /** An actor that receives the events of every member that the handle starts. */
  readonly subscriber?: Subscriber;
}

/** The options of {@link attach}. */
export interface AttachOptions extends NameOptions {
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
  const known = ['nodes', 'storage', 'subscriber', 'timeout', 'signal', ...Object.keys(SWIM_DEFAULTS)];
  const name = serviceName('membership.start', options, known, SWIM_DEFAULTS.cluster);
  checkRequestOptions('membership.start', options, ['name', ...known]);
  const { nodes, storage, subscriber, timeout, signal, name: _, ...given } = options;
  mustBeInMemory('membership', storage);
  if (subscriber !== undefined && !isRef(subscriber)) throw optionInvalid('subscriber', 'an actor ref', subscriber);
  // The core would take null for an absent setting.
  for (const [option, value] of Object.entries(given))
    if (value === null && option !== 'resolver') throw optionInvalid(option, 'an integer', value);
  const founders = foundersOf(nodes);
  const ids = founders.map(([id]) => id as NodeId);
  const { settings } = swim.init({ ...given, cluster: name, self: ids[0] as NodeId, nodes: ids }, undefined);
  if (settings.resolver?.strategy === 'static-quorum' && settings.resolver.size > ids.length)
    throw optionInvalid('resolver.size', `at most the number of members (${ids.length})`, settings.resolver.size);
  const plans = founders.map(([id, member]) => planMember({ ...settings, self: id as NodeId, nodes: ids }, member));
  return await startService(owner, { protocol: 'membership', group: name }, async (lifetime) => {
    const { host } = lifetime;
    const spawned = await Promise.allSettled(plans.map((plan) => spawnMember(host, plan, subscriber)));
    const owned = spawned.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
    const observers = { ids: idsByPreference(host, name, owned), isPinned: false };
    const handle = new Membership(lifetime, { settings, observers, owned, subscriber });
    for (const outcome of spawned) if (outcome.status === 'rejected') throw outcome.reason;
    const isComplete = ({ serving }: View): boolean =>
      serving && ids.every((id) => handle.member(id)?.status === 'active');
    await handle.until(isComplete, { ...(timeout !== undefined && { timeout }), ...(signal && { signal }) });
    return handle;
  });
}

/**
 * Returns a handle to a running cluster. An actor or an entity gets the same handle until it closes, so it can call this in
 * each handler. A system gets a new handle from each call with a `name`, and otherwise also the same one.
 *
 * @throws (rejects) TROUPE_MEMBERSHIP_UNAVAILABLE if the cluster is not running, TROUPE_MEMBERSHIP_UNKNOWN_MEMBER
 * @example
 * const isScheduler = (await attach(ctx)).holder('scheduler')?.id === ctx.node;
 */
export async function attach(owner: ClientOwner, options: AttachOptions = {}): Promise<Membership> {
  const name = serviceName('membership.attach', options, ['cluster', 'member'], SWIM_DEFAULTS.cluster);
  const { member } = options;
  if (member !== undefined && typeof member !== 'string') throw optionInvalid('member', 'a string', member);
  const key = { protocol: 'membership', group: name, variant: member, isCached: options.name === undefined };
  return await attachService(owner, key, (lifetime) => lifetime.host.detached(() => open(lifetime, member)));
}

async function open(lifetime: Lifetime, member: string | undefined): Promise<Membership> {
  const { host, name: cluster } = lifetime;
  // Another process may run a cluster of the same name.
  const refs = (await host.find(groupOf(cluster))).filter((ref) => !host.isRemote(ref)) as MemberRef[];
  const settings = await Promise.any(refs.map((ref) => settingsOf(host, ref))).catch(() => {
    const message = `Cannot attach to cluster '${cluster}': no member is running. Call start() first, or check the name.`;
    throw membershipError('TROUPE_MEMBERSHIP_UNAVAILABLE', message, { cluster }, 'not-running');
  });
  const ids = idsByPreference(host, cluster, refs);
  if (member !== undefined && !ids.includes(member)) throw unknownMember(cluster, member);
  const observers = member === undefined ? { ids, isPinned: false } : { ids: [member], isPinned: true };
  const handle = new Membership(lifetime, { settings, observers, owned: [], subscriber: undefined });
  await handle.until(({ members }) => members.length > 0);
  return handle;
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
