/** The built-in simulations by name. Each is loaded on demand. */
import type { AnyShape } from '@troupe/protocol';
import type { ActorSimulation, Simulation } from '@troupe/sim';

/** The simulation of a core whose types are known only at run time. */
export type AnySimulation = Simulation<AnyShape, unknown>;

/** The simulation of any system of actors. */
export type AnyActorSimulation = ActorSimulation<unknown>;

interface SimulationModule {
  readonly default: unknown;
}

export const SIMULATIONS: Readonly<Record<string, () => Promise<SimulationModule>>> = {
  broadcast: () => import('./broadcast.ts'),
  cluster: () => import('./cluster.ts'),
  commit: () => import('./commit.ts'),
  dht: () => import('./dht.ts'),
  entity: () => import('./entity.ts'),
  lock: () => import('./lock.ts'),
  membership: () => import('./membership.ts'),
  paxos: () => import('./paxos.ts'),
  'paxos-single': () => import('./paxos-single.ts'),
  pbft: () => import('./pbft.ts'),
  raft: () => import('./raft.ts'),
  saga: () => import('./saga.ts'),
  snapshot: () => import('./snapshot.ts'),
  'three-phase-commit': () => import('./three-phase-commit.ts'),
  transaction: () => import('./transaction.ts'),
  'transaction-three-phase': () => import('./transaction-three-phase.ts'),
};

/** The names of the built-in simulations. */
export const SIMULATION_NAMES = Object.keys(SIMULATIONS) as readonly string[];
