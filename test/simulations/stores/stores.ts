/** The contract of entity stores in memory, in a directory and on Raft, and the transfers between them. */
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { directory, memory, raft } from './backends.ts';
import { StoreModel } from './store-model.ts';

const simulation: ModelSimulation = {
  ...modelSimulation(
    'model:stores',
    (run) => new StoreModel(run, [directory(run), directory(run), raft, memory(run)], 36),
    ['power loss', 'merge', 'raft store', 'memory store'],
  ),
  nodeApis: 'simulate',
};

export default simulation;
