/** Starts the workflows of one process, and attaches to them. */

import { optionInvalid, type System } from '@troupe/actors';
import { DurableWork } from '@troupe/actors/internal';
import type { AnyEntityDefinition, StartOptions as EntityOptions } from '@troupe/entity';
import { describeNamespace, kernelOf, startNamespace } from '@troupe/entity/extension';
import { classifyStates, type Part } from '@troupe/entity/internal';
import { attachService, type ClientOwner, PLACEMENT_OPTIONS, serviceName } from '@troupe/service-kit';
import { applyLimits } from './changed-limits.ts';
import { entityOf, optionsOf } from './define-workflow.ts';
import { workflowError } from './errors.ts';
import type { AnyWorkflow } from './flow.ts';
import { Workflows } from './handle.ts';
import { monitorWorkflows } from './monitor.ts';
import { checkRetention } from './retention.ts';
import { LeaseKeeper } from './run/detached.ts';
import { type RunState, typeOf } from './run-state.ts';
import { Schedules } from './schedules.ts';
import { Slots } from './slots.ts';
import { StatusIndex } from './status-index.ts';

/** The options of `attach`. */
export interface AttachOptions {
  /** The name of the service. @default 'workflows' */
  readonly name?: string;
  /** Workflows that the service must run. */
  readonly workflows?: readonly AnyWorkflow[];
}

/** The options of `start`. The storage and placement are those of entities. */
export interface StartOptions extends Omit<EntityOptions, 'entities' | 'name' | 'activeMax'>, AttachOptions {
  /** The workflows that this process runs, including their children. */
  readonly workflows: readonly AnyWorkflow[];
}

const NAME_DEFAULT = 'workflows';
/** The entities that serve all workflows. */
const SHARED: readonly AnyEntityDefinition[] = [Schedules, Slots, StatusIndex];

/**
 * Opens the store, and continues its runs on the worker nodes, or on the main node if there are none. Call it once in each
 * process. It is independent of the application's own entities.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_MODULE_LOAD, TROUPE_ENTITY_STORE_UNAVAILABLE, or a storage error
 * @example
 * ```ts
 * await using workflows = await start(system, { workflows: [Order], storage: { directory: 'data/workflows' } });
 * console.log(await workflows.run(Order, { sku: 'tea' }, { id: 'order-1' }));
 * ```
 */
export async function start(system: System, options: StartOptions): Promise<Workflows> {
  serviceName(
    'workflow.start',
    options,
    ['workflows', 'storage', 'handoffTimeout', ...PLACEMENT_OPTIONS],
    NAME_DEFAULT,
  );
  const { workflows, ...others } = options;
  const entities = [...entitiesOf(workflows), ...SHARED];
  return await startNamespace(system, 'workflow', { ...others, entities }, workflowPart(workflows).open);
}

/** Prepares workflows for the entity runtime. The list may be empty. @throws TROUPE_OPTION_INVALID */
export function workflowPart(workflows: readonly AnyWorkflow[]): Part<Workflows> {
  const entities = workflows?.length === 0 ? [] : [...entitiesOf(workflows), ...SHARED];
  const names = workflows.map(({ name }) => name);
  return {
    entities,
    open(lifetime) {
      const handle = new Workflows(lifetime, names);
      monitorWorkflows(lifetime, handle);
      const definitions = workflows.flatMap((each) => optionsOf(each) ?? []);
      for (const { name, retention } of definitions) checkRetention(lifetime, name, retention);
      applyLimits(lifetime, definitions);
      const kernel = kernelOf(lifetime.host.owner);
      kernel.use(LeaseKeeper);
      classifyStates(kernel, 'workflow', ({ endedAt }: RunState) => (endedAt === undefined ? 'work' : 'data'));
      if (names.length > 0) kernel.use(DurableWork).drainOnSigint();
      return handle;
    },
  };
}

/**
 * Opens another handle to the workflows of this process, from any thread.
 *
 * @throws (rejects) TROUPE_WORKFLOW_NOT_STARTED, or TROUPE_OPTION_INVALID if the service does not run one of `workflows`
 */
export async function attach(owner: ClientOwner, options: AttachOptions = {}): Promise<Workflows> {
  const name = serviceName('workflow.attach', options, ['workflows'], NAME_DEFAULT);
  const expected = options.workflows === undefined ? [] : entitiesOf(options.workflows);
  const running = await describeNamespace(owner, 'workflow');
  if (running?.name !== name)
    throw workflowError(
      'TROUPE_WORKFLOW_NOT_STARTED',
      `No workflow service is named '${name}'. Call durable.start or workflow.start first.`,
    );
  for (const { url, name: type } of expected)
    if (!running.definitions.some((each) => each.url === url && each.name === type))
      throw optionInvalid('workflows', `among the workflows that '${name}' runs`, `${url}#${type}`);
  const names = running.definitions
    .filter((each) => !SHARED.some((shared) => shared.name === each.name))
    .map((each) => each.name.slice(typeOf('').length));
  const service = { protocol: 'workflow', group: name, variant: names };
  return await attachService(owner, service, async (lifetime) => new Workflows(lifetime, names));
}

function entitiesOf(workflows: readonly AnyWorkflow[]): AnyEntityDefinition[] {
  const entities = Array.isArray(workflows) ? workflows.flatMap((each) => entityOf(each) ?? []) : [];
  if (entities.length === 0 || new Set(entities.map(({ name }) => name)).size !== workflows.length)
    throw optionInvalid('workflows', 'a list of workflows with different names, made by defineWorkflow', workflows);
  return entities;
}
