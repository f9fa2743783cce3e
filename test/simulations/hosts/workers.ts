/** Like `model:hosts`, for the workers of one process without a cluster. */
import { modelSimulation } from '../model/simulation.ts';
import type { Fleet, Member } from './fleet.ts';
import { FleetModel } from './fleet-model.ts';
import { WORKER_EVENTS } from './worker-events.ts';

/** The next step starts a process with other workers. */
async function replace(fleet: Fleet): Promise<void> {
  await fleet.run.model.finish();
  fleet.run.expect('the links that are left open', fleet.store.links.get((fleet.all[0] as Member).name), 0);
  fleet.members.clear();
  fleet.assignments = [];
}

const EVENTS = {
  ...WORKER_EVENTS,
  'another worker exits': WORKER_EVENTS['a worker exits'] as typeof replace,
  'the process is replaced': replace,
};
const CONDITIONS = [...Object.keys(EVENTS), 'a worker is paused', 'an entity ends the last worker'];

export default modelSimulation('model:workers', (run) => new FleetModel(run, false, EVENTS, 18), CONDITIONS);
