/** Builds the options that the simulator's worker threads need to load a simulation by name or path. */
import type { SandboxOptions } from '@troupe/sim';
import { findModel } from './component-models.ts';
import type { SimulationName } from './runnable.ts';

/** @internal The scheduling strategy and the limits of the simulator's worker threads. */
export type Watch = Pick<SandboxOptions, 'strategy' | 'stallMilliseconds' | 'heapMegabytes'>;

/** A simulation to run, with its options. */
export type Asked = SimulationName & Watch;

/** Returns the sandbox options for running a simulation in worker threads. Warns if another runs in its place. */
export function inSandbox({ simulation, bug, strategy, stallMilliseconds, heapMegabytes }: Asked): SandboxOptions {
  const { substitute } = findModel(simulation);
  if (substitute !== undefined)
    console.warn(`troupe: ${simulation} is not part of this installation, so ${substitute} runs in its place.`);
  const loader = import.meta.resolve(import.meta.url.endsWith('.ts') ? './runnable.ts' : './runnable.js');
  return { loader, argument: { simulation, bug }, strategy, stallMilliseconds, heapMegabytes };
}
