/** Validates the definition of a simulation of processes. */
import { isTroupeError } from '@troupe/protocol';
import { checkFaultNames, checkNames, checkPhases, demand } from '../definition.ts';
import { simError } from '../errors.ts';
import type { FaultBounds } from '../faults.ts';
import { isCount } from '../is-count.ts';
import { assertBounds } from '../swarm.ts';
import { faultLimits, PROCESS_FAULTS } from './fault-limits.ts';
import type { ProcessSimulation } from './process-simulation.ts';

const KEYS: Readonly<Record<keyof ProcessSimulation, true>> = {
  name: true,
  observed: true,
  processes: true,
  upgrades: true,
  faults: true,
  run: true,
  always: true,
  finally: true,
  sometimes: true,
  eventually: true,
  safetyTicks: true,
  livenessTicks: true,
  variesThresholds: true,
  shape: true,
  shownActors: true,
  nodeApis: true,
};

/** @throws TROUPE_SIM_DEFINITION naming the invalid field. */
export function checkProcessDefinition(simulation: ProcessSimulation<Record<string, unknown>, unknown>): void {
  const { name, processes, upgrades = {}, observed, run, faults, shownActors = [], nodeApis = 'simulate' } = simulation;
  checkNames('the simulation', simulation, KEYS);
  demand(typeof name === 'string' && name !== '', 'a name', name);
  demand(typeof run === 'function', 'run to be a function', run);
  demand(observed === undefined || typeof observed === 'function', 'observed to be a function', observed);
  demand(nodeApis === 'simulate' || nodeApis === 'reject', "nodeApis to be 'simulate' or 'reject'", nodeApis);
  const isDefinition = (value: unknown): boolean => typeof Object(value).url === 'string';
  demand(
    Array.isArray(shownActors) && shownActors.every(isDefinition),
    'shownActors to be a list of actor definitions',
    shownActors,
  );
  const names = typeof processes === 'object' && !Array.isArray(processes) ? Object.keys(processes ?? {}) : [];
  demand(names.length > 0, 'processes to be an object with a main function for each process name', processes);
  checkNames('upgrades', upgrades, processes);
  for (const [process, main] of [...Object.entries(processes), ...Object.entries(upgrades)]) {
    demand(/^[\w.-]{1,64}$/.test(process), 'a process name of letters, digits, dots, dashes or underscores', process);
    demand(typeof main === 'function', `the main of process '${process}' to be a function`, main);
  }
  checkPhases(simulation);
  demand(
    faults === undefined || faults === false || Object(faults) === faults,
    'faults to be an object or false',
    faults,
  );
  checkFaultNames(faults || undefined, PROCESS_FAULTS);
  const limits = faultLimits(faults);
  try {
    // The broker validates its own limits.
    assertBounds({ ...limits, broker: {} } as unknown as FaultBounds);
  } catch (error) {
    throw isTroupeError(error) ? simError('TROUPE_SIM_DEFINITION', error.message, { cause: error }) : error;
  }
  const size = names.length;
  const crashes = limits.processes.crashes(size);
  demand(isCount(crashes, size), `faults.processes.crashes(${size}) to return an integer from 0 to ${size}`, crashes);
}
