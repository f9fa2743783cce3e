/** Test helpers that run a simulation with many seeds and spawn actors despite node crashes. */
import type { Definition, OwnedRef, SpawnArguments, System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { RandomChooser } from '../../choices/random-chooser.ts';
import type { Violation } from '../../outcome.ts';
import { runActors } from '../actor-run.ts';
import type { ActorSimulation } from '../actor-simulation.ts';

/** Multiplies the number of seeds, for longer runs. */
const FACTOR = Number(process.env['TROUPE_SEEDS_FACTOR'] ?? 1);

export interface ManySeeds {
  /** The violation of the first failing seed. */
  readonly violation: (Violation & { readonly seed: number }) | undefined;
  /** The number of runs in which each condition and each kind of fault occurred. */
  readonly reached: ReadonlyMap<string, number>;
  readonly events: number;
}

/** Stops at the first failing seed. */
export async function manySeeds<O>(simulation: ActorSimulation<O>, seeds: number): Promise<ManySeeds> {
  const reached = new Map<string, number>();
  let events = 0;
  for (let seed = 0; seed < seeds * FACTOR; seed++) {
    const outcome = await runActors(simulation, new RandomChooser(seed));
    events += outcome.events;
    for (const name of [...outcome.reached, ...Object.keys(outcome.faults)])
      reached.set(name, (reached.get(name) ?? 0) + 1);
    if (outcome.violation !== undefined) return { violation: { ...outcome.violation, seed }, reached, events };
  }
  return { violation: undefined, reached, events };
}

/** Waits for the node to be up, and retries if it crashes during the spawn. */
export async function spawnOn<A extends readonly [argument?: unknown], S, P>(
  system: System,
  node: string,
  definition: Definition<A, S, P>,
  argument: A[0],
): Promise<OwnedRef<P>> {
  for (;;) {
    if (node !== 'main') await system.whenUp(node);
    try {
      return await system.spawn(definition, ...([argument, { node }] as unknown as SpawnArguments<A>));
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_NODE_DOWN')) throw error;
    }
  }
}
