/** Predicts runs with about as many operations as their limits allow. These reach the real thresholds. */
import { type ModelSimulation, modelSimulation } from '../../../packages/simulations/src/model/simulation.ts';
import { TimelineModel } from './timeline-model.ts';

const simulation: ModelSimulation = {
  ...modelSimulation('model:workflow-batches', (run) => new TimelineModel(run, ['batches']), []),
  variesThresholds: false,
};

/** The simulation that `troupe sim model:workflow-batches` runs. */
export default simulation;
