/** Defines a simulation without loading the simulator's engine. */
export { type ClientWorld, defineSimulation } from './simulation.ts';
export type { NodeView } from './view.ts';
