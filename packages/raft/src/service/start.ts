/** Starts the members of a Raft group, on the nodes of a system or one in each of several processes. */

import { mustBeObject, mustHaveOnly, optionInvalid, type Ref, type System } from '@troupe/actors';
import { isTroupeError, type NodeId, TroupeError } from '@troupe/protocol';
import {
  type ClientHost,
  checkStorage,
  clientHost,
  mustBeName,
  PLACEMENT_OPTIONS,
  type Placement,
  type PlacementOptions,
  placementOf,
  prepareGroup,
  type StorageOption,
  spawnMember,
  spawnReachable,
  writeOrigin,
} from '@troupe/service-kit';
import { RAFT_DEFAULTS } from '../index.ts';
import { createStores, makeJoining } from './bootstrap.ts';
import { RaftListener } from './client/listener.ts';
import type { RaftDefinition } from './define-raft.ts';
import { RaftHandle } from './handle.ts';
import { groupName, type Launcher } from './roster.ts';
import { volumes } from './store/locations.ts';

/** The options of `start`. */
export interface StartOptions<Command, Query, Result, Answer> extends PlacementOptions {
  /** The definition returned by `defineRaft`. */
  readonly machine: RaftDefinition<Command, Query, Result, Answer>;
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

/** Validated options. The placement and the storage are optional for `attach`. */
export interface Plan<Command, Query, Result, Answer> {
  readonly machine: RaftDefinition<Command, Query, Result, Answer>;
  readonly cluster: string;
  readonly placement: Placement | undefined;
  readonly storage: StorageOption | undefined;
  readonly acceptMachine: boolean;
}

/**
 * Starts a cluster and returns a handle to it. Closing the handle stops the members. A cluster in memory starts empty. A cluster
 * on disk resumes from the stores that `bootstrap` or `storage.create` created. If one member cannot start, none is left running.
 *
 * With `processes`, every listed process makes the same call, and starts and stops only its own member.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_STORE_MISSING, TROUPE_RAFT_FOREIGN_STORE, TROUPE_RAFT_OTHER_MACHINE,
 * TROUPE_RAFT_STORE_DAMAGED, TROUPE_STORAGE_…, and the errors of `spawn`. With `processes`, also
 * TROUPE_GROUP_INCOMPLETE, TROUPE_GROUP_MISMATCH and TROUPE_CORE_STORAGE_LOST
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
  const host = clientHost(system);
  const plan = planOf(host, 'raft.start', options);
  const { local, isClustered } = plan.placement ?? placementOf(host, options);
  checkStorage(options.storage);
  const members = [...local.keys()];
  const handle = await createHandle(host, plan, true);
  try {
    // Wait for all spawns. One still in progress when another fails would be left running.
    const spawned = await Promise.allSettled([...local].map(([self, node]) => handle.roster.start(self, node)));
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
    if (!isClustered) handle.warnIfMisnamed(statuses);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/** Validates the options of the function named `by`. @throws TROUPE_OPTION_INVALID */
export function planOf<Command, Query, Result, Answer>(
  host: ClientHost,
  by: string,
  options: Partial<StartOptions<Command, Query, Result, Answer>>,
): Plan<Command, Query, Result, Answer> {
  mustBeObject(`the options of ${by}`, options);
  mustHaveOnly(by, options, ['machine', ...PLACEMENT_OPTIONS, 'storage', 'cluster', 'acceptMachine']);
  const { machine, storage, acceptMachine = false } = options;
  if (machine?.core === undefined) throw optionInvalid('machine', 'a definition returned by defineRaft', machine);
  const { cluster = machine.name } = options;
  mustBeName('cluster', cluster);
  if (storage !== undefined) checkStorage(storage);
  if (typeof acceptMachine !== 'boolean') throw optionInvalid('acceptMachine', 'true or false', acceptMachine);
  const isPlaced = PLACEMENT_OPTIONS.some((name) => options[name] !== undefined);
  return { machine, cluster, placement: isPlaced ? placementOf(host, options) : undefined, storage, acceptMachine };
}

/**
 * Creates a handle that knows no members yet.
 *
 * @param isStarting whether the caller will start this process's members
 */
export async function createHandle<Command, Query, Result, Answer>(
  host: ClientHost,
  plan: Plan<Command, Query, Result, Answer>,
  isStarting: boolean,
): Promise<RaftHandle<Command, Query, Result, Answer>> {
  const { machine, cluster, placement, storage } = plan;
  const launcher = placement && storage && (await prepareLauncher(host, plan, placement, storage, isStarting));
  const listener = await spawnReachable(host, RaftListener, 0).catch(async (error: unknown) => {
    await launcher?.close();
    throw error;
  });
  return new RaftHandle({
    host,
    name: cluster,
    machineVersion: machine.version,
    commandBytesMax: machine.commandBytesMax,
    sessionLifetime: machine.sessionLifetime,
    tickMilliseconds: machine.settings.tickMilliseconds,
    probesSlowLeader: (machine.settings.raft?.quiesceTicks ?? 0) > 0 || host.process !== undefined,
    listener,
    launcher,
  });
}

/** Creates or checks the stores before any actor is spawned. */
async function prepareLauncher<Command, Query, Result, Answer>(
  host: ClientHost,
  { machine, cluster, acceptMachine }: Plan<Command, Query, Result, Answer>,
  placement: Placement,
  storage: StorageOption,
  isStarting: boolean,
): Promise<Launcher> {
  const { members, local, isClustered } = placement;
  const { openVolume, tickMilliseconds } = machine.settings;
  // Thrifty replication pays only when the members share CPU cores and a disk.
  const sharesDisk = storage !== 'memory' && !isClustered;
  const { thriftyTicks = sharesDisk ? machine.thriftyTicksOnDisk : RAFT_DEFAULTS.thriftyTicks } =
    machine.settings.raft ?? {};
  const prepared = await prepareGroup(host, {
    ...groupName(cluster),
    placement: isStarting ? placement : { ...placement, local: new Map() },
    storage: isStarting || storage === 'memory' ? storage : { directory: storage.directory },
    volumes,
    openVolume,
    createStores: (locations, origin) => createStores(locations, members, undefined, origin),
  });
  return {
    thriftyMilliseconds: thriftyTicks * tickMilliseconds,
    nodeOf: (self) => (isClustered ? (local.get(self) ?? host.node) : self),
    mustBeLocal(self) {
      if (isClustered && self !== host.process)
        throw optionInvalid(
          'the member to join',
          `'${host.process}', because each process starts its own member`,
          self,
        );
    },
    async makeStore(self, joinedAfter) {
      const location = prepared.locate(self);
      if (location !== null) {
        await makeJoining(location, joinedAfter, openVolume);
        const origin = await prepared.originForJoin();
        if (origin !== undefined) await writeOrigin(location, origin);
      }
      await prepared.joined(self);
    },
    async startMember(self, node, listener, joinedAfter) {
      const options = {
        ...machine.settings.raft,
        thriftyTicks,
        self,
        ...(joinedAfter === undefined ? { nodes: members } : { nodes: [], joinedAfter }),
        cluster,
        place: prepared.locate(self),
        machine: { version: machine.version, isAccepted: acceptMachine },
      };
      const argument = { group: cluster, options, subscriber: listener as unknown as Ref<never> };
      return (await spawnMember(host, machine.core, argument, { ...groupName(cluster), node, isClustered })) as never;
    },
    close: async () => await prepared[Symbol.asyncDispose](),
  };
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
