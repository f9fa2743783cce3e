/** Starts the members of a cluster as actors on the nodes of a system. */

import { resolve } from 'node:path';
import { memberName, mustBeObject, mustHaveOnly, optionInvalid, type Ref, type System } from '@troupe/actors';
import { isTroupeError, type NodeId, TroupeError } from '@troupe/protocol';
import { RAFT_DEFAULTS } from '@troupe/raft';
import { type ClientHost, clientHost, locationOf, writeOrigin } from '@troupe/replication';
import { makeJoining } from './bootstrap.ts';
import { RaftListener } from './client/listener.ts';
import type { RaftDefinition } from './define-raft.ts';
import { RaftHandle } from './handle.ts';
import { mustBeMembers, mustBeName } from './member-options.ts';
import { type Cluster, type Launcher, membersKey } from './roster.ts';
import { volumes } from './store/locations.ts';

/** Where members keep their logs: in the memory of their threads, or in one volume each below a directory. */
export type StorageOption = 'memory' | { readonly directory: string };

/** Either node names, each running the member of the same name, or a map from member name to node name. */
export type NodesOption = readonly string[] | Readonly<Record<string, string>>;

/** The options of `start`. */
export interface StartOptions<Command, Query, Result, Answer> {
  /** The definition returned by `defineRaft`. */
  readonly machine: RaftDefinition<Command, Query, Result, Answer>;
  readonly nodes: NodesOption;
  readonly storage: StorageOption;
  /**
   * The name of the cluster, in the system and in its stores.
   *
   * @default the definition's name
   */
  readonly cluster?: string;
  /**
   * Lets a different machine version, or different limits, take over existing stores. The new machine reapplies the log from each
   * member's last log snapshot. Have every member take a snapshot first, and write nothing after that.
   *
   * @default false
   */
  readonly acceptMachine?: boolean;
}

/** Validated options. `nodes` and `storage` are optional for `attach`. */
export interface Plan<Command, Query, Result, Answer> {
  readonly machine: RaftDefinition<Command, Query, Result, Answer>;
  readonly cluster: string;
  /** The node of each member. */
  readonly placement: ReadonlyMap<NodeId, string> | undefined;
  readonly storage: StorageOption | undefined;
  readonly acceptMachine: boolean;
}

/**
 * Starts a cluster and returns a handle to it. Closing the handle stops the members. A cluster in memory starts empty. A cluster
 * on disk resumes from the stores that `bootstrap` created. If one member cannot start, none is left running.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_STORE_MISSING, TROUPE_RAFT_FOREIGN_STORE, TROUPE_RAFT_OTHER_MACHINE,
 * TROUPE_RAFT_STORE_DAMAGED, TROUPE_STORAGE_…, and the errors of `spawn`
 * @example
 * ```ts
 * await using system = await createSystem({ nodes: ['n1', 'n2', 'n3'] });
 * await using handle = await raft.start(system, { machine: Store, nodes: ['n1', 'n2', 'n3'], storage: 'memory' });
 * await handle.propose({ kind: 'put', key: 'greeting', value: 'hello' });
 * ```
 */
export async function start<Command, Query, Result, Answer>(
  system: System,
  options: StartOptions<Command, Query, Result, Answer>,
): Promise<RaftHandle<Command, Query, Result, Answer>> {
  const plan = planOf('raft.start', options);
  const placement = plan.placement ?? placementOf(options.nodes);
  checkStorage(options.storage);
  const members = [...placement.keys()];
  const handle = await createHandle(clientHost(system), plan);
  try {
    // Wait for all spawns. One still in progress when another fails would be left running.
    const spawned = await Promise.allSettled([...placement].map(([self, node]) => handle.roster.start(self, node)));
    for (const outcome of spawned)
      if (outcome.status === 'rejected') throw explainNameTaken(outcome.reason, plan.cluster);
    const first = await Promise.all(members.map((self) => handle.firstStatus(self)));
    const statuses = first.flatMap((one) => ('status' in one ? [one.status] : []));
    const failed = first.findIndex((one) => 'error' in one);
    if (failed !== -1)
      throw explainLostStore(
        (first[failed] as { readonly error: unknown }).error,
        members[failed] as NodeId,
        statuses.map(({ self }) => self),
      );
    handle.warnIfMisnamed(statuses);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/** Validates the options of the function named `by`. @throws TROUPE_OPTION_INVALID */
export function planOf<Command, Query, Result, Answer>(
  by: string,
  options: Partial<StartOptions<Command, Query, Result, Answer>>,
): Plan<Command, Query, Result, Answer> {
  mustBeObject(`the options of ${by}`, options);
  mustHaveOnly(by, options, ['machine', 'nodes', 'storage', 'cluster', 'acceptMachine']);
  const { machine, nodes, storage, acceptMachine = false } = options;
  if (machine?.core === undefined) throw optionInvalid('machine', 'a definition returned by defineRaft', machine);
  const { cluster = machine.name } = options;
  mustBeName('cluster', cluster);
  if (storage !== undefined) checkStorage(storage);
  if (typeof acceptMachine !== 'boolean') throw optionInvalid('acceptMachine', 'true or false', acceptMachine);
  return { machine, cluster, placement: nodes === undefined ? undefined : placementOf(nodes), storage, acceptMachine };
}

/** Creates a handle that knows no members yet. */
export async function createHandle<Command, Query, Result, Answer>(
  host: ClientHost,
  plan: Plan<Command, Query, Result, Answer>,
): Promise<RaftHandle<Command, Query, Result, Answer>> {
  const { machine, cluster, storage } = plan;
  const launcherWith = storage === undefined ? undefined : await prepareLauncher(host, plan, storage);
  const listener = await host.spawn(RaftListener, 0, { node: host.node });
  return new RaftHandle({
    host,
    name: cluster,
    machineVersion: machine.version,
    commandBytesMax: machine.commandBytesMax,
    sessionLifetime: machine.sessionLifetime,
    tickMilliseconds: machine.settings.tickMilliseconds,
    listener,
    launcher: launcherWith?.(listener),
  });
}

/** Checks that the stores belong together before any actor is spawned. */
async function prepareLauncher<Command, Query, Result, Answer>(
  host: ClientHost,
  { machine, cluster, placement, acceptMachine }: Plan<Command, Query, Result, Answer>,
  storage: StorageOption,
): Promise<(listener: Cluster['listener']) => Launcher> {
  const members = [...(placement?.keys() ?? [])];
  const { openVolume, tickMilliseconds } = machine.settings;
  const given = storage === 'memory' ? null : storage.directory;
  // Resolve the path now, because the working directory may change before a member restarts or joins. A custom `openVolume`
  // may give paths any meaning, so they are left alone.
  const directory = given !== null && openVolume === undefined ? resolve(given) : given;
  const locate = (self: NodeId) => (directory === null ? null : locationOf(directory, cluster, self));
  const { thriftyTicks = storage === 'memory' ? RAFT_DEFAULTS.thriftyTicks : machine.thriftyTicksOnDisk } =
    machine.settings.raft ?? {};
  const origin =
    openVolume === undefined ? await volumes.commonOrigin(members.flatMap((self) => locate(self) ?? [])) : undefined;
  return (listener) => ({
    thriftyMilliseconds: thriftyTicks * tickMilliseconds,
    async makeStore(self, joinedAfter) {
      const location = locate(self);
      if (location === null) return;
      await makeJoining(location, joinedAfter, openVolume);
      if (origin !== undefined) await writeOrigin(location, origin);
    },
    async startMember(self, node, joinedAfter) {
      const options = {
        ...machine.settings.raft,
        thriftyTicks,
        self,
        ...(joinedAfter === undefined ? { nodes: members } : { nodes: [], joinedAfter }),
        cluster,
        place: locate(self),
        machine: { version: machine.version, isAccepted: acceptMachine },
      };
      const argument = { group: cluster, options, subscriber: listener as unknown as Ref<never> };
      return (await host.spawn(machine.core, argument, {
        node,
        name: memberName(cluster, self),
        offer: membersKey(cluster),
        // A member that fails repeatedly must not exhaust the system's restart limit.
        backoff: { min: 1_000, max: 30_000, factor: 2, jitter: 0.2 },
      })) as never;
    },
  });
}

/** @throws TROUPE_OPTION_INVALID */
function checkStorage(storage: StorageOption): void {
  if (storage === 'memory') return;
  if (typeof storage !== 'object' || storage === null)
    throw optionInvalid('storage', "'memory' or { directory }", storage);
  mustHaveOnly('storage', storage, ['directory']);
  mustBeName('storage.directory', storage.directory);
}

/** @throws TROUPE_OPTION_INVALID */
export function placementOf(nodes: NodesOption | undefined): ReadonlyMap<NodeId, string> {
  if (Array.isArray(nodes)) return new Map(mustBeMembers('nodes', nodes).map((self) => [self, self]));
  if (typeof nodes !== 'object' || nodes === null)
    throw optionInvalid(
      'nodes',
      "names of nodes, ['n1', 'n2'], or the node of each member, { a: 'n1', b: 'n2' }",
      nodes,
    );
  const placed = nodes as Readonly<Record<string, string>>;
  return new Map(mustBeMembers('nodes', Object.keys(placed)).map((self) => [self, placed[self] as string]));
}

/** Member actors are named after their cluster, so a taken name means that the cluster is already running. */
function explainNameTaken(error: unknown, cluster: string): unknown {
  if (!isTroupeError(error, 'TROUPE_NAME_TAKEN')) return error;
  const advice = `A cluster '${cluster}' already runs in this system. Use raft.attach, or choose another name with the option 'cluster'.`;
  return new TroupeError(error.code, `${error.message} ${advice}`, { data: { ...error.data, cluster }, cause: error });
}

/** Errors that mean a store is permanently lost, unlike a locked store or a full disk. */
const LOST: ReadonlySet<string> = new Set([
  'TROUPE_RAFT_STORE_MISSING',
  'TROUPE_RAFT_STORE_DAMAGED',
  'TROUPE_STORAGE_CORRUPT',
  'TROUPE_STORAGE_TRUNCATED',
]);

/** A cluster can run without a minority of its members, but the operator must decide that. */
function explainLostStore(error: unknown, failed: NodeId, others: readonly NodeId[]): unknown {
  if (others.length === 0 || !isTroupeError(error) || !LOST.has(error.code)) return error;
  const advice = `Others can start (${others.join(', ')}). If they are a majority, start only them, call handle.remove for ${failed}, clear its store's path, and add it again with handle.join.`;
  const data = { ...error.data, failed, others };
  return new TroupeError(error.code, `${error.message} ${advice}`, { data, cause: error });
}
