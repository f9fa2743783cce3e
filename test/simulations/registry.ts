/** The simulations of Troupe's own code that `troupe sim` has only in the repository. Each is loaded on demand. */
import { globSync } from 'node:fs';
import { resolve } from 'node:path';
import type { ProcessSimulation } from '@troupe/sim';
import type { Registry, SimulationModule } from '../../packages/tools/simulations/src/registry.ts';

async function checkingLog(loading: Promise<SimulationModule>): Promise<SimulationModule> {
  const [module, { withLogCheck }] = await Promise.all([loading, import('./log-watch.ts')]);
  return { ...module, default: withLogCheck(module.default as ProcessSimulation<unknown, object>) };
}

export const SIMULATIONS: Registry = {
  broadcast: () => import('./broadcast/broadcast.ts'),
  cluster: () => import('./cluster/cluster.ts'),
  'cluster-snapshot': () => import('./cluster-snapshot/cluster-snapshot.ts'),
  commit: () => import('./commit/commit.ts'),
  deployment: () => import('./deployment/deployment.ts'),
  durable: () => import('./durable/durable.ts'),
  'durable-causal': () => import('./broadcast/durable-causal.ts'),
  'durable-fifo': () => import('./broadcast/durable-fifo.ts'),
  'durable-leadership': () => import('./broadcast/durable-leadership.ts'),
  'durable-total-order': () => import('./broadcast/durable-total-order.ts'),
  entity: () => checkingLog(import('./entity/entity.ts')),
  lock: () => import('./lock/lock.ts'),
  members: () => import('./members/members.ts'),
  membership: () => import('./membership/membership.ts'),
  model: () => import('./model/models.ts'),
  paxos: () => import('./paxos/paxos.ts'),
  'paxos-members': () => import('./paxos/paxos-members.ts'),
  'paxos-single': () => import('./paxos/paxos-single.ts'),
  'pbft-members': () => import('./pbft-members/pbft-members.ts'),
  'pbft-parties': () => import('./pbft-parties/pbft-parties.ts'),
  queue: () => checkingLog(import('./queue/queue.ts')),
  replacement: () => import('./stack/replacement.ts'),
  rollout: () => import('./rollout/rollout.ts'),
  saga: () => import('./saga/saga.ts'),
  stack: () => import('./stack/stack.ts'),
  standalone: () => import('./stack/standalone.ts'),
  'three-phase-commit': () => import('./commit/three-phase-commit.ts'),
  transaction: () => import('./commit/transaction.ts'),
  'transaction-three-phase': () => import('./commit/transaction-three-phase.ts'),
  workflow: async () => ({
    ...(await checkingLog(import('./workflow/workflow.ts'))),
    onDemand: { 'workflow:programs': async () => (await import('./programs/programs.ts')).default },
  }),
  // The models of single components.
  'dht:client': () => import('./dht-core/client/client.ts'),
  'dht:components': () => import('./dht-components/components.ts'),
  'dht:control': () => import('./dht-core/control/control.ts'),
  'dht:members': () => import('./dht-core/members/members.ts'),
  'model:defined-service': () => import('./services/service-simulation.ts'),
  'model:dht-disks': () => import('./dht/process-disks.ts'),
  'model:dht-files': () => import('./dht/file-events.ts'),
  'model:dht-handles': () => import('./dht/handles.ts'),
  'model:dht-members': () => import('./dht/member-changes.ts'),
  'model:dht-processes': () => import('./dht/process-changes.ts'),
  'model:dht-threads': () => import('./dht/thread-faults.ts'),
  'model:entity-runtime': () => import('./entity-runtime/entity-runtime.ts'),
  'model:groups': () => import('./kit/groups/simulation.ts'),
  'model:handles': () => import('./services/handle-simulation.ts'),
  'model:hosts': () => import('./hosts/hosts.ts'),
  'model:postgres-intake': () => import('./queues/intake.ts'),
  'model:postgres-stores': () => import('./stores/postgres-stores.ts'),
  'model:postgres-tables': () => import('./hosts/shared-tables.ts'),
  'model:queue-clients': () => import('./queues/clients.ts'),
  'model:queue-lanes': () => import('./queues/lanes.ts'),
  'model:replica-client': () => import('./replication/client-simulation.ts'),
  'model:replica-member': () => import('./replication/member-simulation.ts'),
  'model:runtime': () => import('./hosts/runtime.ts'),
  'model:stores': () => import('./stores/stores.ts'),
  'model:volumes': () => import('./kit/stores/simulation.ts'),
  'model:workers': () => import('./hosts/workers.ts'),
  'model:workflow-crashes': () => import('./recovery/crashes.ts'),
  'model:workflow-moves': () => import('./recovery/moves.ts'),
  'model:workflow-timeline': () => import('./timeline/simulation.ts'),
};

/** Returns the path of the module with a simulation's injected bugs, which is `NAME.bug.ts` beside it. */
export function bugsOf(name: string): string | undefined {
  const root = resolve(import.meta.dirname, '../..');
  const [path] = globSync([`test/simulations/{,*/}${name}.bug.ts`, `packages/*/*/src/sim/${name}.bug.ts`], {
    cwd: root,
  });
  return path && resolve(root, path);
}
