/**
 * Predicts where the entities of a cluster run while hosts and clients join, stop and fail, one change at a time and under
 * load. It checks which shards move and how soon, and which calls, reminders, streams and steps a change may disturb.
 */
import { modelSimulation } from '../model/simulation.ts';
import { CLUSTER_EVENTS } from './cluster-events.ts';
import { FleetModel } from './fleet-model.ts';
import { NEW_CODE_EVENTS } from './new-code.ts';
import { WORKER_EVENTS } from './worker-events.ts';

const { 'shards are claimed from outside': _, ...OF_HOSTS } = WORKER_EVENTS;
const EVENTS = { ...CLUSTER_EVENTS, ...NEW_CODE_EVENTS, ...OF_HOSTS };

export default modelSimulation('model:hosts', (run) => new FleetModel(run, true, EVENTS, 12), [
  ...Object.keys(EVENTS),
  'a type is lent',
]);
