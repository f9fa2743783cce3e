/** Where the simulator's workers find a simulation, by its name or path. */
import type { SandboxOptions } from '@troupe/sim';
import type { SimulationName } from './runnable.ts';

export type Watch = Pick<SandboxOptions, 'strategy' | 'stallMilliseconds' | 'heapMegabytes'>;

/** What is to be simulated, as it was asked for. */
export type Asked = SimulationName & Watch;

export function inSandbox({ simulation, bug, strategy, stallMilliseconds, heapMegabytes }: Asked): SandboxOptions {
  const loader = import.meta.resolve(import.meta.url.endsWith('.ts') ? './runnable.ts' : './runnable.js');
  return { loader, argument: { simulation, bug }, strategy, stallMilliseconds, heapMegabytes };
}
