/** Builds the options that the simulator's worker threads need to load a simulation by name or path. */
import type { SandboxOptions } from '@troupe/sim';
import type { SimulationName } from './runnable.ts';

/** @internal The scheduling strategy and the limits of the simulator's worker threads. */
export type Watch = Pick<SandboxOptions, 'strategy' | 'stallMilliseconds' | 'heapMegabytes'>;

/** A simulation to run, with its options. */
export type Asked = SimulationName & Watch;

/** Returns the sandbox options for running a simulation in worker threads. */
export function inSandbox({ simulation, bug, strategy, stallMilliseconds, heapMegabytes }: Asked): SandboxOptions {
  const loader = import.meta.resolve(import.meta.url.endsWith('.ts') ? './runnable.ts' : './runnable.js');
  return { loader, argument: { simulation, bug }, strategy, stallMilliseconds, heapMegabytes };
}
