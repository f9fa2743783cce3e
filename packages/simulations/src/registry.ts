/** The simulations of the packaged protocols, by name: each is loaded when it is asked for. */
import type { AnyShape } from '@troupe/protocol';
import type { ActorSimulation, Simulation } from '@troupe/sim';

/** Of a protocol that is known at run time alone. */
export type AnySimulation = Simulation<AnyShape, unknown>;

/** A system of actors. */
export type AnyActorSimulation = ActorSimulation<unknown>;

interface SimulationModule {
  readonly default: unknown;
}

export const SIMULATIONS: Readonly<Record<string, () => Promise<SimulationModule>>> = {
  broadcast: () => import('./broadcast.ts'),
  commit: () => import('./commit.ts'),
  dht: () => import('./dht.ts'),
  membership: () => import('./membership.ts'),
  pbft: () => import('./pbft.ts'),
  raft: () => import('./raft.ts'),
  snapshot: () => import('./snapshot.ts'),
};

export const SIMULATION_NAMES = Object.keys(SIMULATIONS) as readonly string[];
