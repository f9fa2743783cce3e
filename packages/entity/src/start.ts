/** Starts the entities of one process. */

import { mustBeObject, mustHaveOnly, optionInvalid, type System } from '@troupe/actors';
import { EntityCoordinator, EntityHost } from './actors.ts';
import { Coordinator } from './coordinator.ts';
import { CoordinatorLink } from './coordinator-link.ts';
import { type AnyEntityDefinition, findEntityType } from './define-entity.ts';
import { PEER_KEY, Peers } from './peers.ts';
import { type EntityStoreOption, openStore } from './store/open-store.ts';

/** Options of `startEntities`. */
export interface EntitiesOptions {
  /** The definitions whose entities this process may host. In a cluster, every process lists the same ones. */
  readonly entities: readonly AnyEntityDefinition[];
  /** Where the entities are stored. */
  readonly store: EntityStoreOption;
  /** The most entities that each node keeps in memory. Beyond it, the least recently used are passivated. @default 100000 */
  readonly activeMax?: number;
  /** How long a shard that is moving waits for its handlers, and again for its saves, in milliseconds. @default 1000 */
  readonly handoffTimeout?: number;
}

/** The running entities of a process. They stop with the system, after the actors that were spawned later. */
export interface Entities {
  /** Lists the keys that have a saved state, in the order of their UTF-16 code units. It activates no entity. */
  keys(definition: AnyEntityDefinition): AsyncIterable<string>;
  /** Resolves with the number of active entities and of shards on each node of this process, by node name. */
  load(): Promise<ReadonlyMap<string, { readonly active: number; readonly shards: number }>>;
}

const KEYS_PAGE = 1_000;

/**
 * Opens the store and starts hosting entities on the worker nodes, or on the main node if there are none. Call it once
 * in each process, before the first message to an entity.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_MODULE_LOAD, TROUPE_ENTITY_STORE_UNAVAILABLE, or a storage error.
 * @example
 * ```ts
 * const Visits = defineEntity(import.meta, 'Visits', { init: () => ({ count: 0 }), on: { add: (state) => ++state.count } });
 * await startEntities(system, { entities: [Visits], store: { directory: 'data/entities' } });
 * console.log(await system.entity(Visits, 'home').ask.add());
 * ```
 */
export async function startEntities(system: System, options: EntitiesOptions): Promise<Entities> {
  validate(system, options);
  const link = system.kernel.use(CoordinatorLink);
  if (link.isUsed) throw optionInvalid('the number of calls of startEntities', '1 for each system', 2);
  link.isUsed = true;
  const { store, local } = await startCoordinator(system, options, link).catch((error: unknown) => {
    link.isUsed = false;
    link.coordinator = undefined;
    throw error;
  });
  return {
    async *keys({ name }) {
      let page = await store.keys(name, undefined, KEYS_PAGE);
      for (; page.length > 0; page = await store.keys(name, page.at(-1), KEYS_PAGE)) yield* page;
    },
    load: () => local.load(),
  };
}

async function startCoordinator(system: System, options: EntitiesOptions, link: CoordinatorLink): Promise<Coordinator> {
  const { entities, activeMax = 100_000, handoffTimeout = 1_000 } = options;
  const { kernel, cluster } = system;
  await cluster?.allow(EntityHost, 'troupe.entity.Host');
  await cluster?.allow(EntityCoordinator, 'troupe.entity.Coordinator');
  const store = await openStore(system, options.store);
  const settings = { definitions: entities.map(({ url, name }) => ({ url, name })), activeMax, handoffTimeout };
  const coordinator = new Coordinator(kernel, store, settings, cluster && new Peers(system, cluster));
  link.coordinator = coordinator;
  const actor = await system
    .spawn(EntityCoordinator, undefined, { node: kernel.name, offer: PEER_KEY, restart: 'temporary' })
    .catch(async (error: unknown) => {
      await store.close();
      throw error;
    });
  await coordinator.start().catch(async (error: unknown) => {
    await system.stop(actor);
    throw error;
  });
  return coordinator;
}

function validate(system: System, options: EntitiesOptions): void {
  mustBeObject('the options of startEntities', options);
  mustHaveOnly('startEntities', options, ['entities', 'store', 'activeMax', 'handoffTimeout']);
  const { entities, store, activeMax = 1, handoffTimeout = 0 } = options;
  if (
    !Array.isArray(entities) ||
    entities.length === 0 ||
    !entities.every((each) => findEntityType(each?.url, each?.name))
  )
    throw optionInvalid('entities', 'a list of definitions made by defineEntity', entities);
  if (new Set(entities.map(({ name }) => name)).size < entities.length)
    throw optionInvalid(
      'entities',
      'definitions with different names',
      entities.map(({ name }) => name),
    );
  if (!Number.isSafeInteger(activeMax) || activeMax < 1)
    throw optionInvalid('activeMax', 'a positive integer', activeMax);
  if (!Number.isFinite(handoffTimeout) || handoffTimeout < 0)
    throw optionInvalid('handoffTimeout', '0 ms or more', handoffTimeout);
  const isLocal =
    store === 'memory' ||
    Object.hasOwn(store ?? {}, 'directory') ||
    (store as { raft?: { nodes?: unknown } })?.raft?.nodes !== undefined;
  if (system.cluster !== undefined && isLocal)
    throw optionInvalid(
      'the entity store of a cluster',
      'one that all processes share: { raft: { processes } } or { postgres }',
      store,
    );
}
