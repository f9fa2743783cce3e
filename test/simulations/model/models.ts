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

/** The model on PostgreSQL needs the packages `pg` and `@electric-sql/pglite`, and takes seconds to load. */
export const onDemand = {
  async 'model:postgres'(name: string): Promise<ModelSimulation> {
    const partsOf = (run: Run) => [new QueuePart(run), new EntityPart(run), new WorkflowPart(run)];
    const { onPostgres } = await import('./durable/postgres.ts');
    return await onPostgres((database) =>
      modelSimulation(name, (run) => new DurableModel(run, partsOf(run), database), ['inspect']),
    );
  },
};
