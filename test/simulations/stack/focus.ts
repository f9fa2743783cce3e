/** Derives the simulations that run a single service, such as `stack:queue`. */
import type { ProcessSimulation } from '@troupe/sim';
import type { Application } from './application.ts';
import type { Run } from './run.ts';
import type { Workload } from './workload.ts';

export type ServiceSimulation = ProcessSimulation<Record<string, Application>, Run>;

/** Each simulation keeps only its service's `sometimes` conditions, because some services cannot reach the others. */
export function focusOnEach(
  workloads: readonly Workload[],
  simulationOf: (workloads: readonly Workload[]) => ServiceSimulation,
): ServiceSimulation[] {
  return workloads.map((workload) => {
    const simulation = simulationOf([workload]);
    const own = Object.entries(simulation.sometimes ?? {}).filter(([name]) => name.startsWith(`${workload.name}: `));
    const name = `${simulation.name}:${workload.name.replaceAll(' ', '-')}`;
    return { ...simulation, name, sometimes: Object.fromEntries(own) };
  });
}
