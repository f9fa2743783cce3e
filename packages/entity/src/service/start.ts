/** Starts the entities of one process, and attaches to them. */

import { optionInvalid, type System } from '@troupe/actors';
import {
  attachService,
  type ClientOwner,
  type Lifetime,
  mustBeInteger,
  PLACEMENT_OPTIONS,
  type PlacementOptions,
  pickPlacement,
  type StorageOption,
  serviceName,
  startService,
} from '@troupe/service-kit';
import { type AnyEntityDefinition, findEntityType } from '../definition/define-entity.ts';
import { notStarted } from '../errors.ts';
import { DEFAULT_NAMES, type Namespace, namespaceOf, partOf } from '../namespaces.ts';
import { EntityCoordinator, EntityHost } from '../sharding/actors.ts';
import { Coordinator } from '../sharding/coordinator.ts';
import { CoordinatorLink } from '../sharding/coordinator-link.ts';
import { monitorShards, monitorStore } from '../sharding/monitor.ts';
import { Peers, peerKey } from '../sharding/peers.ts';
import type { EntityStore } from '../store/entity-store.ts';
import { memoryStore } from '../store/memory-store.ts';
import { type EntityStoreOption, openStore } from '../store/open-store.ts';
import type { PostgresStoreOptions } from '../store/postgres-store.ts';
import { Entities } from './handle.ts';
import { describeNamespace, type EntityServiceHandle } from './service-handle.ts';

/** The options of `attach`. */
export interface AttachOptions {
  /** The name of the service. It also names the Raft group of a replicated store. @default 'entities' */
  readonly name?: string;
  /** Definitions that the service must run. */
  readonly entities?: readonly AnyEntityDefinition[];
}

interface CommonOptions extends AttachOptions {
  /** The definitions whose entities this process may host. In a cluster, every process lists the same ones. */
  readonly entities: readonly AnyEntityDefinition[];
  /** The most entities that each node keeps in memory. Beyond it, the least recently used are passivated. @default 100000 */
  readonly activeMax?: number;
  /** How long a shard that is moving waits for its handlers, and again for its saves, in milliseconds. @default 1000 */
  readonly handoffTimeout?: number;
}

/** The options of `start`. With `nodes` or `processes`, the store is a Raft group that has a member in each. */
export interface StartOptions extends CommonOptions, PlacementOptions {
  /** Where the entities are stored. A directory is created on first use, unless `create` is false. */
  readonly storage: StorageOption | { readonly postgres: PostgresStoreOptions } | EntityStore;
}

/** @deprecated Use `StartOptions`. */
export interface EntitiesOptions extends CommonOptions {
  /** Where the entities are stored. */
  readonly store: EntityStoreOption;
}

const OPTIONS = ['entities', 'storage', 'store', 'activeMax', 'handoffTimeout', ...PLACEMENT_OPTIONS];

/**
 * Opens the store and starts hosting entities on the worker nodes, or on the main node if there are none. Call it once
 * in each process, before the first message to an entity. Closing the handle stops the entities of this process.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_MODULE_LOAD, TROUPE_ENTITY_STORE_UNAVAILABLE, or a storage error.
 * @example
 * ```ts
 * import * as entity from 'troupe/entity';
 *
 * const Visits = entity.defineEntity(import.meta, 'Visits', { init: () => ({ count: 0 }), on: { add: (state) => ++state.count } });
 * await using entities = await entity.start(system, { entities: [Visits], storage: { directory: 'data/entities' } });
 * console.log(await system.entity(Visits, 'home').ask.add());
 * ```
 */
export async function start(system: System, options: StartOptions | EntitiesOptions): Promise<Entities> {
  return await startNamespace(system, 'entity', options, (lifetime) => new Entities(lifetime));
}

/** Starts the entity service of a namespace. It is listed under that kind, and `open` makes its handle. */
export async function startNamespace<H extends EntityServiceHandle>(
  system: System,
  namespace: Namespace,
  options: StartOptions | EntitiesOptions,
  open: (lifetime: Lifetime) => H,
): Promise<H> {
  const name = serviceName(`${namespace}.start`, options, OPTIONS, DEFAULT_NAMES[namespace]);
  const { entities, activeMax = 100_000, handoffTimeout = 1_000 } = options;
  mustBeDefinitions(entities, namespace);
  mustBeInteger('activeMax', activeMax, 1);
  if (!Number.isFinite(handoffTimeout) || handoffTimeout < 0)
    throw optionInvalid('handoffTimeout', '0 ms or more', handoffTimeout);
  const option = storeOf(options, name);
  const raft = typeof option === 'object' && option !== null && 'raft' in option ? option.raft : undefined;
  const isLocal = option === 'memory' || Object.hasOwn(option ?? {}, 'directory') || raft?.nodes !== undefined;
  return await startService(system, { protocol: namespace, group: name }, async (lifetime) => {
    const { kernel, cluster } = system;
    if (cluster !== undefined && isLocal)
      throw optionInvalid(
        `the ${namespace} store of a cluster`,
        "one that all processes share: use 'processes' or PostgreSQL",
        option,
      );
    const link = partOf(kernel, CoordinatorLink, namespace);
    if (link.isUsed)
      throw optionInvalid(
        `the number of running ${namespace} services`,
        `1 for each system (use ${namespace}.attach)`,
        2,
      );
    link.isUsed = true;
    lifetime.defer(() => void (link.isUsed = false));
    await cluster?.allow(EntityHost, 'troupe.entity.Host');
    await cluster?.allow(EntityCoordinator, 'troupe.entity.Coordinator');
    // A receiver in another namespace can outlive a memory store, and would take the messages of a repeated epoch for duplicates.
    const store =
      option === 'memory'
        ? memoryStore(Math.floor(lifetime.host.wall()))
        : await openStore(system, option, name, namespace);
    monitorStore(lifetime, store, option, namespace);
    const settings = {
      name,
      namespace,
      definitions: entities.map(({ url, name }) => ({ url, name })),
      activeMax,
      handoffTimeout,
      isExclusive: store.isExclusive && cluster === undefined,
      hasCollections: store.listItems !== undefined,
    };
    // A timer that never ends would keep a test with a custom store from running out of virtual time.
    const pollsEpochs = cluster === undefined && Object.hasOwn(option as object, 'postgres');
    const coordinator = new Coordinator(
      kernel,
      store,
      settings,
      cluster && new Peers(system, cluster, namespace),
      pollsEpochs,
    );
    await run(lifetime, namespace, link, coordinator, raft?.processes !== undefined);
    monitorShards(lifetime, coordinator, namespace);
    return open(lifetime);
  });
}

/** The same function as `start`, for a program that imports it by name. */
export const startEntities: typeof start = start;

async function run(
  lifetime: Lifetime,
  namespace: Namespace,
  link: CoordinatorLink,
  coordinator: Coordinator,
  needsQuorum: boolean,
): Promise<void> {
  const { host } = lifetime;
  // The coordinator's actor closes the store when it stops. This covers a spawn that fails.
  lifetime.defer(() => coordinator.stop());
  link.coordinator = coordinator;
  try {
    const options = { node: host.node, offer: peerKey(namespace), restart: 'temporary' } as const;
    host.runsUserCode(
      lifetime.own(await host.spawn(EntityCoordinator, namespace === 'entity' ? {} : { namespace }, options)),
    );
    await coordinator.start(needsQuorum);
  } catch (error) {
    await lifetime.close();
    link.coordinator = undefined;
    throw error;
  }
  lifetime.onClose(host.beforeShutdown(async () => coordinator.announceShutdown()));
  lifetime.defer(() => (host.isEnded ? undefined : coordinator.beforeClose()));
}

/**
 * Opens another handle to the entities of this process. It is not needed for calls: use `system.entity` or `ctx.entity`.
 *
 * @throws (rejects) TROUPE_ENTITY_NOT_STARTED, or TROUPE_OPTION_INVALID if the service does not run one of `entities`
 */
export async function attach(owner: ClientOwner, options: AttachOptions = {}): Promise<Entities> {
  const name = serviceName('entity.attach', options, ['entities'], DEFAULT_NAMES.entity);
  if (options.entities !== undefined) mustBeDefinitions(options.entities, 'entity');
  const running = await describeNamespace(owner, 'entity');
  if (running?.name !== name) throw notStarted(name);
  for (const { url, name: type } of options.entities ?? [])
    if (!running.definitions.some((each) => each.url === url && each.name === type))
      throw optionInvalid('entities', `among the definitions that '${name}' runs`, `${url}#${type}`);
  return await attachService(owner, { protocol: 'entity', group: name }, async (lifetime) => new Entities(lifetime));
}

/** Translates the common options to those of a store. */
function storeOf(options: StartOptions | EntitiesOptions, name: string): EntityStoreOption {
  const { store, storage } = options as Partial<StartOptions & EntitiesOptions>;
  const placement = pickPlacement(options as PlacementOptions);
  const isPlaced = Object.keys(placement).length > 0;
  if (store !== undefined && (storage !== undefined || isPlaced))
    throw optionInvalid('store', "absent when 'storage', 'nodes' or 'processes' is given", store);
  const option = (isPlaced ? { raft: { ...placement, storage } } : (store ?? storage)) as EntityStoreOption;
  const raft = (option as { readonly raft?: object } | undefined)?.raft;
  return typeof raft === 'object' && raft !== null
    ? ({ ...(option as object), raft: { cluster: name, ...raft } } as EntityStoreOption)
    : option;
}

function mustBeDefinitions(entities: readonly AnyEntityDefinition[], namespace: Namespace): void {
  if (
    !Array.isArray(entities) ||
    entities.length === 0 ||
    !entities.every((each) => findEntityType(each?.url, each?.name) && namespaceOf(each.name) === namespace)
  )
    throw optionInvalid('entities', 'a list of definitions made by defineEntity', entities);
  const names = entities.map(({ name }) => name);
  if (new Set(names).size < names.length) throw optionInvalid('entities', 'definitions with different names', names);
}
