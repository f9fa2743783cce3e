/** Starts entities, queues and workflows on one store, and attaches to them. */

import { optionInvalid, type System } from '@troupe/actors';
import * as entity from '@troupe/entity';
import { describeNamespace } from '@troupe/entity/extension';
import { DEFAULT_NAMES, entityPart, type Part, RUNTIME_OPTIONS, startRuntime } from '@troupe/entity/internal';
import * as queue from '@troupe/queue';
import { queuePart } from '@troupe/queue/internal';
import {
  attachService,
  type ClientOwner,
  createError,
  type Lifetime,
  type ServiceHandle,
  type StorageOption,
  serviceName,
  startService,
} from '@troupe/service-kit';
import * as workflow from '@troupe/workflow';
import { workflowPart } from '@troupe/workflow/internal';
import { DurableApp } from './handle.ts';

/** The options of `attach`. */
export interface AttachOptions {
  /** The name of the service. It also names the Raft group of a replicated store. @default 'durable' */
  readonly name?: string;
}

/** The options of `storage` that continue with existing data. They can stay in place for later starts. */
export interface MoveOptions {
  /**
   * Creates the store from a backup or a stopped store, of any kind. A list merges the data of separate entities, queues
   * and workflows. The sources are not changed.
   */
  readonly restore?: entity.RestoreSource | readonly entity.RestoreSource[];
  /**
   * Adopts a store that the `start` of entities, queues or workflows has created. That function rejects it from then on.
   * The store must exist, whatever `create` is.
   *
   * @default false
   */
  readonly takeOver?: boolean;
}

/** The options of `start`. */
export interface StartOptions extends AttachOptions, Omit<entity.RuntimeOptions, 'storage'> {
  /** Where the data is stored. The store is created on first use, unless `create` is false. */
  readonly storage:
    | entity.RuntimeOptions['storage']
    | (Omit<Exclude<StorageOption, 'memory'>, 'restore'> & MoveOptions)
    | ({ readonly postgres: entity.PostgresStoreOptions; readonly create?: boolean } & MoveOptions);
  /** The definitions of entities. */
  readonly entities?: readonly entity.AnyEntityDefinition[];
  /** The queues and topics. */
  readonly queues?: queue.QueueDefinitions;
  /** The workflows, including their children. */
  readonly workflows?: readonly workflow.AnyWorkflow[];
}

const OPTIONS = ['entities', 'queues', 'workflows', ...RUNTIME_OPTIONS];

/**
 * Opens one store, and starts entities, queues and workflows on it. No handler or step runs before all three are ready.
 * Call it once in each process, in place of their own `start` functions.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_MODULE_LOAD, TROUPE_ENTITY_STORE_UNAVAILABLE, or a storage error
 * @example
 * ```ts
 * import { start } from 'troupe/durable';
 *
 * await using app = await start(system, { entities: [Cart], queues: [Emails], storage: { directory: 'data' } });
 * await app.queues.enqueue(Emails, 'ann@example.com');
 * ```
 */
export async function start(system: System, options: StartOptions): Promise<DurableApp> {
  const name = serviceName('durable.start', options, OPTIONS, DEFAULT_NAMES.durable);
  const { entities = [], queues = [], workflows = [], storage } = options;
  const parts = {
    entity: entityPart(entities),
    workflow: workflowPart(workflows),
    queue: queuePart(system, queues, storage),
  };
  const all = Object.values(parts).flatMap((part) => part.entities);
  if (all.length === 0)
    throw optionInvalid('entities, queues or workflows', 'a list with at least one definition', all);
  const open = async (lifetime: Lifetime): Promise<DurableApp> =>
    new DurableApp(lifetime, {
      entities: await openPart(lifetime, 'entity', parts.entity),
      workflows: await openPart(lifetime, 'workflow', parts.workflow),
      // The queues close first, so that their consumers can use the other handles until they finish.
      queues: await openPart(lifetime, 'queue', parts.queue),
    });
  return await startRuntime(
    system,
    { kind: 'durable', name, options: options as entity.RuntimeOptions },
    { entities: all, open },
  );
}

/** A part that has definitions is listed in `system.services`, as it is when it starts alone. */
async function openPart<H extends ServiceHandle>(
  lifetime: Lifetime,
  kind: entity.Namespace,
  part: Part<H>,
): Promise<H> {
  const service = { protocol: kind, group: DEFAULT_NAMES[kind] };
  const openService = part.entities.length > 0 ? startService<H> : attachService<H>;
  return lifetime.own(await openService(lifetime.host.owner, service, async (inner) => await part.open(inner)));
}

/**
 * Opens another handle to the entities, queues and workflows of this process, from any thread.
 *
 * @throws (rejects) TROUPE_SERVICE_NOT_RUNNING
 */
export async function attach(owner: ClientOwner, options: AttachOptions = {}): Promise<DurableApp> {
  const name = serviceName('durable.attach', options, [], DEFAULT_NAMES.durable);
  const running = await Promise.all([describeNamespace(owner, 'queue'), describeNamespace(owner, 'workflow')]);
  if (running[0]?.partOf !== name) {
    const message = `No durable service named '${name}' has been started in this process. Call durable.start first.`;
    throw createError('TROUPE_SERVICE_NOT_RUNNING', message, { name, runtime: 'entity' });
  }
  const open = async (lifetime: Lifetime): Promise<DurableApp> =>
    new DurableApp(lifetime, {
      entities: lifetime.own(await entity.attach(owner)),
      workflows: lifetime.own(await workflow.attach(owner)),
      queues: lifetime.own(await queue.attach(owner)),
    });
  return await attachService(owner, { protocol: 'durable', group: name, variant: running }, open);
}
