/** Loads the packaged simulations and users' simulation modules, and formats their reports. */
export { type Asked, inSandbox, type Watch } from './in-sandbox.ts';
export { injectBug, type LoadedSimulation, loadAnySimulation, loadSimulation } from './load.ts';
export { type AnySimulation, SIMULATION_NAMES } from './registry.ts';
export type { SimulationName } from './runnable.ts';
export { mustBeReplayable } from './schedule-check.ts';
export * from './sim-text.ts';
export { titleOf, titlesOf, withTitle } from './titles.ts';
