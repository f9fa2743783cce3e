/** Loads a simulation in the worker thread that runs it. */
import { actorRunnable, coreRunnable, processRunnable, type Runnable } from '@troupe/sim';
import { injectBug, isOfActors, loadAnySimulation, prepareBug } from './load.ts';

/** Identifies a built-in simulation or a module, and optionally a bug to inject. */
export interface SimulationName {
  readonly simulation: string;
  readonly bug?: string | undefined;
}

/** @throws TROUPE_SIM_DEFINITION */
export async function load(argument: unknown): Promise<Runnable> {
  const { simulation, bug } = argument as SimulationName;
  if (bug !== undefined) await prepareBug(simulation, bug);
  const loaded = await loadAnySimulation(simulation);
  if (!isOfActors(loaded)) return coreRunnable(bug === undefined ? loaded.simulation : injectBug(loaded, bug));
  const ofActors = bug === undefined ? loaded.simulation : injectBug(loaded, bug);
  return 'processes' in ofActors ? processRunnable(ofActors) : actorRunnable(ofActors);
}
