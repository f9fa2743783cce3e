/** Predicts many small workflows, with half of the themes in each seed. */
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { TimelineModel } from './timeline-model.ts';

const THEMES = ['steps', 'events', 'races', 'children', 'changes', 'versions', 'limits', 'schedules'] as const;

const simulation: ModelSimulation = modelSimulation(
  'model:workflow-timeline',
  (run) =>
    new TimelineModel(
      run,
      Array.from({ length: THEMES.length / 2 }, () => run.deal('theme', THEMES)),
    ),
  [],
);

/** The simulation that `troupe sim model:workflow-timeline` runs. */
export default simulation;
