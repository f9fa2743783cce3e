/**
 * The models of single components are in the repository's `test/simulations/`, and are not published. Where a model is
 * absent, its name runs a published simulation of the same service.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

const MODELS: Readonly<Record<string, readonly [substitute: string, file?: string]>> = {
  'dht:client': ['dht', 'dht-core/client/client.ts'],
  'dht:components': ['model:dht', 'dht-components/components.ts'],
  'dht:control': ['dht', 'dht-core/control/control.ts'],
  'dht:members': ['dht', 'dht-core/members/members.ts'],
  'entity:sharding': ['entity'],
  'model:defined-service': ['model:own-service', 'services/service-simulation.ts'],
  'model:dht-disks': ['model:dht', 'dht/process-disks.ts'],
  'model:dht-files': ['model:dht', 'dht/file-events.ts'],
  'model:dht-handles': ['model:dht', 'dht/handles.ts'],
  'model:dht-members': ['model:dht', 'dht/member-changes.ts'],
  'model:dht-processes': ['model:dht', 'dht/process-changes.ts'],
  'model:dht-threads': ['model:dht', 'dht/thread-faults.ts'],
  'model:entity-runtime': ['model:entity', 'entity-runtime/entity-runtime.ts'],
  'model:groups': ['model:key-value', 'kit/groups/simulation.ts'],
  'model:handles': ['model:own-service', 'services/handle-simulation.ts'],
  'model:hosts': ['model:entity', 'hosts/hosts.ts'],
  'model:postgres-intake': ['model:postgres', 'queues/intake.ts'],
  'model:postgres-stores': ['model:postgres', 'stores/postgres-stores.ts'],
  'model:postgres-tables': ['model:postgres', 'hosts/shared-tables.ts'],
  'model:queue-clients': ['model:queue', 'queues/clients.ts'],
  'model:queue-lanes': ['model:queue', 'queues/lanes.ts'],
  'model:replica-client': ['model:key-value', 'replication/client-simulation.ts'],
  'model:replica-member': ['model:key-value', 'replication/member-simulation.ts'],
  'model:runtime': ['model:entity', 'hosts/runtime.ts'],
  'model:stores': ['model:entity', 'stores/stores.ts'],
  'model:volumes': ['model:key-value', 'kit/stores/simulation.ts'],
  'model:workers': ['model:entity', 'hosts/workers.ts'],
  'model:workflow-batches': ['model:workflow'],
  'model:workflow-crashes': ['model:workflow', 'recovery/crashes.ts'],
  'model:workflow-moves': ['model:workflow', 'recovery/moves.ts'],
  'model:workflow-timeline': ['model:workflow', 'timeline/simulation.ts'],
};

export const COMPONENT_MODELS: readonly string[] = Object.keys(MODELS);

/** Returns the path of a component's model, or else the name of its substitute. Other simulations have neither. */
export function findModel(name: string): { readonly path?: string; readonly substitute?: string } {
  const entry = Object.hasOwn(MODELS, name) ? MODELS[name] : undefined;
  if (entry === undefined) return {};
  const [substitute, file] = entry;
  if (file === undefined || !import.meta.url.endsWith('.ts')) return { substitute };
  const path = resolve(import.meta.dirname, '../../../../test/simulations', file);
  return existsSync(path) ? { path } : { substitute };
}
