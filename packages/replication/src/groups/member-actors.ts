/** Spawns and finds the member actors of a group. Members register with the receptionist, which spans a cluster. */
import {
  type CoreDefinition,
  type CoreProtocol,
  type CoreStart,
  type Definition,
  type GroupShape,
  memberName,
  type OwnedRef,
  type Ref,
  type SpawnArguments,
  type SpawnOptions,
} from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { Cancel, ClientHost } from '../client-host.ts';

/** Identifies a group in a system or a cluster. */
export interface GroupName {
  /** For example `'raft'`. */
  readonly protocol: string;
  readonly group: string;
}

/** A member that fails repeatedly must not exhaust the system's restart limit. */
const BACKOFF = { min: 1_000, max: 30_000, factor: 2, jitter: 0.2 } as const;

const membersKey = ({ protocol, group }: GroupName): string => `troupe/${protocol}/${group}`;

/**
 * Spawns one member of a group. With `isClustered`, other processes can reach it, and it finds its peers there.
 *
 * @throws (rejects) the errors of `spawn`
 */
export function spawnMember<S extends GroupShape>(
  host: ClientHost,
  definition: CoreDefinition<S>,
  start: CoreStart<S>,
  { protocol, node }: { readonly protocol: string; readonly node: string; readonly isClustered: boolean },
): Promise<OwnedRef<CoreProtocol<S>>> {
  const { group, options } = start;
  const offer = membersKey({ protocol, group });
  return host.spawn(definition, start, { node, name: memberName(group, options.self), offer, backoff: BACKOFF });
}

/**
 * Spawns an actor that other processes can send messages to. By default it runs on the client's node.
 *
 * @throws (rejects) the errors of `spawn`
 */
export function spawnReachable<A extends readonly [argument?: unknown], S, P>(
  host: ClientHost,
  definition: Definition<A, S, P>,
  argument: A[0],
  options: SpawnOptions = {},
): Promise<OwnedRef<P>> {
  return host.spawn(definition, ...([argument, { node: host.node, ...options }] as unknown as SpawnArguments<A>));
}

/** Returns the running members of a group, in any process, sorted by name. */
export async function findMembers<R = Ref<unknown>>(host: ClientHost, name: GroupName): Promise<Map<NodeId, R>> {
  return byId(name, await host.find(membersKey(name)));
}

/** Calls `listener` with the running members of a group, and again after each change. A restarted process has a new ref. */
export function watchMembers<R = Ref<unknown>>(
  host: ClientHost,
  name: GroupName,
  listener: (members: Map<NodeId, R>) => void,
): Cancel {
  return host.watch(membersKey(name), (refs) => listener(byId(name, refs)));
}

function byId<R>({ group }: GroupName, refs: readonly Ref<unknown>[]): Map<NodeId, R> {
  const prefix = memberName(group, '' as NodeId);
  const members = refs.flatMap((ref) =>
    ref.name?.startsWith(prefix) ? [[ref.name.slice(prefix.length) as NodeId, ref as R] as const] : [],
  );
  // The sort is stable, so the later of two registrations under one name wins.
  return new Map(members.sort(([a], [b]) => Number(a > b) - Number(a < b)));
}
