/** Loads the packaged simulations and users' simulation modules, and formats their reports. */
export { type Asked, inSandbox, type Watch } from './in-sandbox.ts';
export { loadAnySimulation, loadSimulation } from './load.ts';
export { mustBeReplayable } from './raft/schedule-check.ts';
export { SIMULATION_NAMES } from './registry.ts';
export type { SimulationName } from './runnable.ts';
export * from './sim-text.ts';
