/** Starts the members of a group, or opens a handle to a group that is running. */
import { mustBeObject, mustHaveOnly, optionInvalid, System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  askMember,
  type ClientOwner,
  cachedClient,
  checkStorage,
  clientHost,
  findMembers,
  mustBeName,
  PLACEMENT_OPTIONS,
  type PlacementOptions,
  placementOf,
  prepareGroup,
  type StorageOption,
  spawnMember,
} from '@troupe/service-kit';
import { type PaxosOptions, paxosSettings } from '../index.ts';
import type { PaxosDefinition } from './define-paxos.ts';
import { paxosError } from './errors.ts';
import { PaxosHandle } from './handle.ts';
import { createStores, type MemberRef, volumes } from './member-storage.ts';

/** The options of `attach`. */
export interface AttachOptions<Command, Query, Result, Answer> {
  /** The result of `definePaxos`. */
  readonly machine: PaxosDefinition<Command, Query, Result, Answer>;
  /** The name of the group, in the system and in its stores. @default the name given to `definePaxos` */
  readonly cluster?: string;
}

/** The options of `start`. */
export interface StartOptions<Command, Query, Result, Answer>
  extends AttachOptions<Command, Query, Result, Answer>,
    PlacementOptions,
    Pick<PaxosOptions, 'phase1Quorum' | 'phase2Quorum'> {
  /** `'memory'`, or the directory that holds the stores. */
  readonly storage: StorageOption;
  /** The members that vote. The others are learners. @default all members */
  readonly acceptors?: readonly string[];
  /** The members that may lead. @default the acceptors */
  readonly proposers?: readonly string[];
}

const ROLE_OPTIONS = ['acceptors', 'proposers', 'phase1Quorum', 'phase2Quorum'] as const;
/** How long a member may take to load its store. @units milliseconds */
const LOAD_MILLISECONDS = 60_000;

/**
 * Starts a Multi-Paxos group and returns a handle to it. Closing the handle stops the members. If one member cannot
 * start, none is left running. With `processes`, every listed process makes the same call and starts only its own member.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS, TROUPE_PAXOS_STORE_MISSING, TROUPE_PAXOS_FOREIGN_STORE,
 * TROUPE_STORAGE_…, TROUPE_GROUP_…, and the errors of `spawn`
 * @example
 * ```ts
 * await using system = await createSystem({ nodes: 3 });
 * await using handle = await paxos.start(system, { machine: Store, nodes: ['n1', 'n2', 'n3'], storage: 'memory' });
 * await handle.propose({ kind: 'put', key: 'colour', value: 'blue' });
 * ```
 */
export async function start<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: StartOptions<Command, Query, Result, Answer>,
): Promise<PaxosHandle<Command, Query, Result, Answer>> {
  const host = clientHost(owner);
  const group = groupOf('paxos.start', options, [...PLACEMENT_OPTIONS, ...ROLE_OPTIONS, 'storage']);
  const { machine, storage } = options;
  const placement = placementOf(host, options);
  const { members: nodes, local, isClustered } = placement;
  checkStorage(storage);
  const roles = Object.fromEntries(ROLE_OPTIONS.map((name) => [name, options[name]]));
  const shared = { ...machine.limits, ...roles, nodes };
  paxosSettings({ ...shared, self: nodes[0] as NodeId });
  await using owned = new AsyncDisposableStack();
  const own = (part: AsyncDisposable): void =>
    owned.defer(() => (host.isEnded ? undefined : part[Symbol.asyncDispose]()));
  const prepared = await prepareGroup(host, {
    protocol: 'paxos',
    group,
    placement,
    storage,
    volumes,
    openVolume: undefined,
    createStores: (locations, origin) => createStores(locations, origin, shared, machine.version),
  });
  own(prepared);
  const starting = [...local].map(async ([self, node]): Promise<[NodeId, MemberRef]> => {
    const argument = { group, options: { ...shared, self, location: prepared.locate(self) } };
    const ref = await spawnMember(host, machine.core, argument, { protocol: 'paxos', node, isClustered });
    own(ref);
    const loaded = await askMember(host, ref, { kind: 'status' }, { timeout: LOAD_MILLISECONDS });
    if (loaded.kind !== 'replied') throw loaded.error;
    return [self, ref];
  });
  // A member that is still spawning when another fails would be left running.
  await Promise.allSettled(starting);
  return new PaxosHandle(host, group, new Map(await Promise.all(starting)), machine.client, owned.move());
}

/**
 * Opens another handle to a running group, from the program or from an actor in any process. Closing it leaves the group
 * running. In an actor, pass `ctx` in each handler: the calls share one handle, which closes when the actor stops or
 * restarts.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_PAXOS_NOT_RUNNING
 */
export async function attach<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: AttachOptions<Command, Query, Result, Answer>,
): Promise<PaxosHandle<Command, Query, Result, Answer>> {
  const host = clientHost(owner);
  const group = groupOf('paxos.attach', options, []);
  const open = async (onClose: () => void): Promise<PaxosHandle<Command, Query, Result, Answer>> => {
    const refs = await findMembers<MemberRef>(host, { protocol: 'paxos', group });
    if (refs.size === 0)
      throw paxosError('TROUPE_PAXOS_NOT_RUNNING', `No member of '${group}' is running. Call paxos.start first.`, {
        cluster: group,
      });
    const owned = new AsyncDisposableStack();
    owned.defer(onClose);
    return new PaxosHandle(host, group, refs, options.machine.client, owned);
  };
  return await (owner instanceof System ? open(() => {}) : cachedClient(host, `paxos ${group}`, open));
}

/** Validates the options that `start` and `attach` share, and returns the name of the group. */
function groupOf(
  caller: string,
  options: { readonly machine: { readonly name: string; readonly client: unknown }; readonly cluster?: string },
  others: readonly string[],
): string {
  mustBeObject(`the options of ${caller}`, options);
  mustHaveOnly(caller, options, ['machine', 'cluster', ...others]);
  const { machine } = options;
  if (machine?.client === undefined) throw optionInvalid('machine', 'the result of definePaxos', machine);
  const { cluster = machine.name } = options;
  mustBeName('cluster', cluster);
  return cluster;
}
