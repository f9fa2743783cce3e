/** The built-in simulations by name. Each is loaded on demand. */
import { createRequire } from 'node:module';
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

/** A name with a colon is a variant of the simulation before the colon. */
export type Registry = Readonly<Record<string, () => Promise<SimulationModule>>>;

interface Repository {
  readonly SIMULATIONS: Registry;
  bugsOf(name: string): string | undefined;
}

/** Troupe's repository runs from its sources. It has further simulations, and the injected bugs. */
export const REPOSITORY: Repository | undefined = import.meta.url.endsWith('.ts')
  ? createRequire(import.meta.url)(`${import.meta.dirname}/../../../../test/simulations/registry.ts`)
  : undefined;

export const SIMULATIONS: Registry = {
  dht: () => import('@troupe/dht/sim'),
  pbft: () => import('@troupe/pbft/sim'),
  raft: () => import('@troupe/raft/sim'),
  snapshot: () => import('@troupe/snapshot/sim'),
  ...REPOSITORY?.SIMULATIONS,
};

/** The names of the built-in simulations, without their variants. */
export const SIMULATION_NAMES: readonly string[] = Object.keys(SIMULATIONS)
  .filter((name) => !name.includes(':'))
  .sort();
