import type { Entities } from '@troupe/entity';
import { EntityServiceHandle } from '@troupe/entity/extension';
import type { Queues } from '@troupe/queue';
import type { Lifetime } from '@troupe/service-kit';
import type { Workflows } from '@troupe/workflow';

/** A handle to entities, queues and workflows on one store. Its `backup` holds all three as they were at one moment. */
export class DurableApp extends EntityServiceHandle {
  /** Lists entities and their set-aside messages. To call an entity, use `system.entity`. */
  readonly entities: Entities;
  /** Enqueues and consumes messages. */
  readonly queues: Queues;
  /** Begins runs, and reads their results. */
  readonly workflows: Workflows;

  /** @internal */
  constructor(lifetime: Lifetime, parts: Pick<DurableApp, 'entities' | 'queues' | 'workflows'>) {
    super(lifetime, 'entity');
    this.entities = parts.entities;
    this.queues = parts.queues;
    this.workflows = parts.workflows;
  }
}
