/** The model-based simulations. `model` draws a service for each seed, and `model:NAME` runs one. */
import { DurableModel } from './durable/durable-model.ts';
import { EntityPart } from './durable/entities.ts';
import { QueuePart } from './durable/queues.ts';
import { WorkflowPart } from './durable/workflows.ts';
import { DhtSubject } from './groups/dht.ts';
import { GroupModel } from './groups/group-model.ts';
import { KeyValueSubject } from './groups/key-value.ts';
import { OwnServiceSubject } from './groups/own-service.ts';
import type { Model, Run } from './run.ts';
import { type ModelSimulation, modelSimulation } from './simulation.ts';

const RESTARTS = ['power loss', 'graceful stop'];
const OF_STORES = [...RESTARTS, 'move', 'inspect', 'outage'];
const OF_GROUPS = [...RESTARTS, 'a member is away', 'a store is lost', 'a backup is restored'];
const OF_CHANGING_GROUPS = [...OF_GROUPS, 'a member is added', 'a member is removed'];

const MODELS: Readonly<Record<string, readonly [create: (run: Run) => Model, conditions: readonly string[]]>> = {
  entity: [(run) => new DurableModel(run, [new EntityPart(run)]), OF_STORES],
  queue: [(run) => new DurableModel(run, [new QueuePart(run)]), OF_STORES],
  workflow: [(run) => new DurableModel(run, [new WorkflowPart(run)]), OF_STORES],
  dht: [(run) => new GroupModel(run, new DhtSubject(run)), OF_CHANGING_GROUPS],
  'key-value': [(run) => new GroupModel(run, new KeyValueSubject(run)), OF_CHANGING_GROUPS],
  'own-service': [(run) => new GroupModel(run, new OwnServiceSubject(run)), OF_GROUPS],
};

export default modelSimulation('model', (run) => run.pick('service', Object.values(MODELS))[0](run), []);

export const focused: readonly ModelSimulation[] = Object.entries(MODELS).map(([name, each]) =>
  modelSimulation(`model:${name}`, ...each),
);

/** The models of one part of a service. */
const MODULES: Readonly<Record<string, () => Promise<{ readonly default: unknown }>>> = {
  'model:entity-runtime': () => import('./entity-runtime/entity-runtime.ts'),
  'model:hosts': () => import('./hosts/hosts.ts'),
  'model:workers': () => import('./hosts/workers.ts'),
  'model:runtime': () => import('./hosts/runtime.ts'),
  'model:stores': () => import('./stores/stores.ts'),
  'model:queue-lanes': () => import('./queues/lanes.ts'),
  'model:queue-clients': () => import('./queues/clients.ts'),
  'model:workflow-timeline': () => import('./timeline/simulation.ts'),
  'model:workflow-batches': () => import('./timeline/batches.ts'),
  'model:workflow-crashes': () => import('./recovery/crashes.ts'),
  'model:workflow-moves': () => import('./recovery/moves.ts'),
  'model:dht-files': () => import('./dht/file-events.ts'),
  'model:dht-handles': () => import('./dht/handles.ts'),
  'model:dht-members': () => import('./dht/member-changes.ts'),
  'model:dht-processes': () => import('./dht/process-changes.ts'),
  'model:dht-disks': () => import('./dht/process-disks.ts'),
  'model:dht-threads': () => import('./dht/thread-faults.ts'),
  'model:replica-client': () => import('./replication/client-simulation.ts'),
  'model:replica-member': () => import('./replication/member-simulation.ts'),
  'model:handles': () => import('./services/handle-simulation.ts'),
  'model:defined-service': () => import('./services/service-simulation.ts'),
  'model:groups': () => import('./kit/groups/simulation.ts'),
  'model:volumes': () => import('./kit/stores/simulation.ts'),
  'model:postgres-stores': () => import('./stores/postgres-stores.ts'),
  'model:postgres-intake': () => import('./queues/intake.ts'),
  'model:postgres-tables': () => import('./hosts/shared-tables.ts'),
};

/** Those on PostgreSQL need the packages `pg` and `@electric-sql/pglite`, and take seconds to load. */
export const onDemand = {
  ...Object.fromEntries(Object.entries(MODULES).map(([name, load]) => [name, async () => (await load()).default])),
  async 'model:postgres'(name: string): Promise<ModelSimulation> {
    const partsOf = (run: Run) => [new QueuePart(run), new EntityPart(run), new WorkflowPart(run)];
    const { onPostgres } = await import('./durable/postgres.ts');
    return await onPostgres((database) =>
      modelSimulation(name, (run) => new DurableModel(run, partsOf(run), database), ['inspect']),
    );
  },
};
