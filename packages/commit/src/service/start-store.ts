/** Starts the Raft groups of a transactional store, or attaches to them. */
import { mustBeObject, mustHaveOnly, optionInvalid, System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { attach, start } from '@troupe/raft/service';
import { type ClientOwner, cachedClient, clientHost, PLACEMENT_OPTIONS, pickPlacement } from '@troupe/service-kit';
import { TransactionalGroup } from './definitions.ts';
import { attachLog, type DeploymentOptions, deploy } from './deployment.ts';
import { type GroupHandle, TransactionalStore } from './transactional-store.ts';

/** The options of `attachStore`. They must equal those of `startStore`. */
export interface AttachStoreOptions {
  /** The name of the store, in the system and on disk. @default 'store' */
  readonly name?: string;
  /** The number of Raft groups over which the keys are hashed. It cannot change later. @default 3 */
  readonly groups?: number;
}

/** The options of `startStore`. Each of the `nodes` or `processes` runs a member of every group. */
export interface StartStoreOptions extends AttachStoreOptions, DeploymentOptions {}

const GROUPS_MAX = 64;

/**
 * Starts a key-value store with serializable transactions across several Raft groups. Transactions that an earlier run
 * left open are recovered in the background. Closing the store stops the groups.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_COMMIT_FOREIGN_STORE, and the errors of `raft.start`
 * @example
 * ```ts
 * await using store = await commit.startStore(system, { nodes: ['n1', 'n2', 'n3'], storage: { directory: './data' } });
 * await store.put('alice', 100);
 * ```
 */
export async function startStore(system: System, options: StartStoreOptions): Promise<TransactionalStore> {
  const layout = layoutOf('commit.startStore', options, [...PLACEMENT_OPTIONS, 'storage']);
  const groups = new Map<NodeId, GroupHandle>();
  await using owned = new AsyncDisposableStack();
  const log = await deploy(system, options, layout, owned, async (storageOf) => {
    for (const group of namesOf(layout.groups)) {
      const own = { cluster: `${layout.name}.${group}`, storage: storageOf(group, false) };
      groups.set(
        group,
        owned.use(await start(system, { machine: TransactionalGroup, ...pickPlacement(options), ...own })),
      );
    }
  });
  return new TransactionalStore(clientHost(system), log, groups, owned.move());
}

/**
 * Opens another handle to a running store, from the program or from an actor in any process. Closing it leaves the store
 * running. In an actor, pass `ctx` in each handler: the calls share one handle, which closes when the actor stops or
 * restarts.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, or TROUPE_RAFT_MEMBER_UNKNOWN if no store with this name and number of groups is running
 */
export async function attachStore(owner: ClientOwner, options: AttachStoreOptions = {}): Promise<TransactionalStore> {
  const host = clientHost(owner);
  const layout = layoutOf('commit.attachStore', options, []);
  const open = async (onClose: () => void): Promise<TransactionalStore> => {
    await using owned = new AsyncDisposableStack();
    owned.defer(onClose);
    const log = await attachLog(owner, layout.name, owned);
    const groups = new Map<NodeId, GroupHandle>();
    for (const group of namesOf(layout.groups))
      groups.set(
        group,
        owned.use(await attach(owner, { machine: TransactionalGroup, cluster: `${layout.name}.${group}` })),
      );
    return new TransactionalStore(host, log, groups, owned.move());
  };
  return await (owner instanceof System
    ? open(() => {})
    : cachedClient(host, `commit store ${JSON.stringify(layout)}`, open));
}

/** The names include the count, so that a handle with another count cannot route keys to the wrong groups. */
const namesOf = (count: number): NodeId[] =>
  Array.from({ length: count }, (_, index) => `group-${index + 1}-of-${count}` as NodeId);

function layoutOf(
  caller: string,
  options: AttachStoreOptions,
  others: readonly string[],
): Required<AttachStoreOptions> {
  mustBeObject(`the options of ${caller}`, options);
  mustHaveOnly(caller, options, ['name', 'groups', ...others]);
  const { name = 'store', groups = 3 } = options;
  if (!Number.isInteger(groups) || groups < 1 || groups > GROUPS_MAX)
    throw optionInvalid('groups', `an integer from 1 to ${GROUPS_MAX}`, groups);
  return { name, groups };
}
