/** The built-in simulations by name. Each is loaded on demand. */
import type { AnyShape } from '@troupe/protocol';
import type { ActorSimulation, ProcessSimulation, Simulation } from '@troupe/sim';

/** The simulation of a core whose types are known only at run time. */
export type AnySimulation = Simulation<AnyShape, unknown>;

/** The simulation of any system of actors, in one process or in several. */
export type AnyActorSimulation = ActorSimulation<unknown> | ProcessSimulation<Record<string, unknown>, unknown>;

export interface SimulationModule {
  readonly default: unknown;
  /** Variants for one service or one variation, each named `SIMULATION:VARIANT`. */
  readonly focused?: readonly { readonly name: string }[];
  /** Further variants by name, which are created only when they run. */
  readonly onDemand?: Readonly<Record<string, (name: string) => Promise<unknown>>>;
}

async function checkingLog(loading: Promise<SimulationModule>): Promise<SimulationModule> {
  const [module, { withLogCheck }] = await Promise.all([loading, import('./log-watch.ts')]);
  return { ...module, default: withLogCheck(module.default as ProcessSimulation<unknown, object>) };
}

export const SIMULATIONS: Readonly<Record<string, () => Promise<SimulationModule>>> = {
  broadcast: () => import('./broadcast.ts'),
  cluster: () => import('./cluster.ts'),
  'cluster-snapshot': () => import('@troupe/snapshot/sim/cluster'),
  commit: () => import('@troupe/commit/sim'),
  deployment: () => import('./deployment/deployment.ts'),
  dht: () => import('@troupe/dht/sim'),
  durable: () => import('@troupe/durable/sim'),
  'durable-causal': () => import('@troupe/broadcast/sim/durable-causal'),
  'durable-fifo': () => import('@troupe/broadcast/sim/durable-fifo'),
  'durable-leadership': () => import('@troupe/broadcast/sim/durable-leadership'),
  'durable-total-order': () => import('@troupe/broadcast/sim/durable-total-order'),
  entity: () => checkingLog(import('@troupe/entity/sim')),
  lock: () => import('@troupe/lock/sim'),
  members: () => import('./members/members.ts'),
  membership: () => import('@troupe/membership/sim'),
  model: () => import('./model/models.ts'),
  paxos: () => import('@troupe/paxos/sim'),
  'paxos-members': () => import('@troupe/paxos/sim/members'),
  'paxos-single': () => import('@troupe/paxos/sim/single'),
  pbft: () => import('@troupe/pbft/sim'),
  'pbft-members': () => import('@troupe/pbft/sim/members'),
  'pbft-parties': () => import('./pbft-parties.ts'),
  queue: () => checkingLog(import('@troupe/queue/sim')),
  raft: () => import('@troupe/raft/sim'),
  replacement: () => import('./stack/replacement.ts'),
  rollout: () => import('./rollout/rollout.ts'),
  saga: () => import('@troupe/saga/sim'),
  snapshot: () => import('@troupe/snapshot/sim'),
  stack: () => import('./stack/stack.ts'),
  standalone: () => import('./stack/standalone.ts'),
  'three-phase-commit': () => import('@troupe/commit/sim/three-phase'),
  transaction: () => import('@troupe/commit/sim/transaction'),
  'transaction-three-phase': () => import('@troupe/commit/sim/transaction-three-phase'),
  workflow: async () => ({
    ...(await checkingLog(import('@troupe/workflow/sim'))),
    onDemand: { 'workflow:programs': async () => (await import('./programs/programs.ts')).default },
  }),
};

/** The names of the built-in simulations. */
export const SIMULATION_NAMES = Object.keys(SIMULATIONS) as readonly string[];
