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
import { membersAmong } from '@troupe/actors/host';
import { compareIds, type NodeId } from '@troupe/protocol';
import type { Cancel, ClientHost } from '../client-host.ts';

/** Identifies a group in a system or a cluster. */
export interface GroupName {
  /** For example `'raft'`. */
  readonly protocol: string;
  readonly group: string;
}

/** With a backoff, the restarts of a service's actor do not count towards its owner's restart limit. */
export const RESTART_BACKOFF = { min: 1_000, max: 30_000, factor: 2, jitter: 0.2 } as const;

/** The keys differ, so that processes can each run a local group of the same name. */
export const localKey = ({ protocol, group }: GroupName): string => `troupe/${protocol}/${group}`;
export const clusterKey = ({ protocol, group }: GroupName): string => `troupe/cluster/${protocol}/${group}`;

const starterCodes = new WeakMap<object, object>();

/**
 * @internal Gives the members of a definition the fingerprints of the thread that spawns them, as `starterCode` in their
 * argument. Their own threads may load the program's files later, after an edit.
 */
export function setStarterCode<D extends object>(definition: D, code: object | undefined): D {
  if (code !== undefined) starterCodes.set(definition, code);
  return definition;
}

/**
 * Spawns one member of a group. With `isClustered`, other processes can reach it, and it finds its peers there.
 *
 * @throws (rejects) the errors of `spawn`
 */
export async function spawnMember<S extends GroupShape>(
  host: ClientHost,
  definition: CoreDefinition<S>,
  given: CoreStart<S>,
  { protocol, node, isClustered }: { readonly protocol: string; readonly node: string; readonly isClustered: boolean },
): Promise<OwnedRef<CoreProtocol<S>>> {
  const starterCode = starterCodes.get(definition);
  const start: CoreStart<S> = { ...given, omitsStoredState: true, ...(starterCode && { starterCode }) };
  const { group, options } = start;
  const spawn = { node, name: memberName(group, options.self), backoff: RESTART_BACKOFF };
  if (!isClustered) return await host.spawn(definition, start, { ...spawn, offer: localKey({ protocol, group }) });
  const offer = clusterKey({ protocol, group });
  await host.allow(definition);
  return await host.spawn(definition, { ...start, peersKey: offer }, { ...spawn, offer });
}

/**
 * Spawns an actor that other processes can send messages to. By default it runs on the client's node.
 *
 * @throws (rejects) the errors of `spawn`
 */
export async function spawnReachable<A extends readonly [argument?: unknown], S, P>(
  host: ClientHost,
  definition: Definition<A, S, P>,
  argument: A[0],
  options: SpawnOptions = {},
): Promise<OwnedRef<P>> {
  if (host.process !== undefined) await host.allow(definition);
  return await host.spawn(definition, ...([argument, { node: host.node, ...options }] as unknown as SpawnArguments<A>));
}

/** Returns the running members of a group, sorted by name. A group on this process's threads hides one across processes. */
export async function findMembers<R = Ref<unknown>>(host: ClientHost, name: GroupName): Promise<Map<NodeId, R>> {
  if (host.process === undefined) return byId(name, await host.find(localKey(name)));
  const [local, clustered] = await Promise.all([host.find(localKey(name)), host.find(clusterKey(name))]);
  return byId(name, preferLocal(host, local, clustered));
}

/** Calls `listener` with the running members of a group, and again after each change. A restarted process has a new ref. */
export function watchMembers<R = Ref<unknown>>(
  host: ClientHost,
  name: GroupName,
  listener: (members: Map<NodeId, R>) => void,
): Cancel {
  if (host.process === undefined) return host.watch(localKey(name), (refs) => listener(byId(name, refs)));
  const lists: [Refs, Refs] = [[], []];
  const cancels = [localKey(name), clusterKey(name)].map((key, at) =>
    host.watch(key, (refs) => {
      lists[at] = refs;
      listener(byId(name, preferLocal(host, ...lists)));
    }),
  );
  return () => {
    for (const cancel of cancels) cancel();
  };
}

type Refs = readonly Ref<unknown>[];

function preferLocal(host: ClientHost, local: Refs, clustered: Refs): Refs {
  const own = local.filter((ref) => !host.isRemote(ref));
  return own.length > 0 ? own : clustered;
}

function byId<R>({ group }: GroupName, refs: Refs): Map<NodeId, R> {
  return new Map([...membersAmong(group, refs)].sort(([a], [b]) => compareIds(a, b))) as Map<NodeId, R>;
}

/** Whether members that have been found run in processes of their own, rather than on the threads of one. */
export const runInProcesses = (host: ClientHost, members: ReadonlyMap<NodeId, unknown>): boolean =>
  host.process !== undefined &&
  [...members].every(([id, ref]) => host.isRemote(ref as Ref<unknown>) || id === host.process);
