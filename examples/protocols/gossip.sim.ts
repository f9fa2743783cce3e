import { protocol } from 'troupe/compose';
import { COUNTER, simulation } from 'troupe/workloads';
import { gossip } from './gossip.ts';

export default simulation(gossip, COUNTER);

const mistaken = protocol({ ...gossip.definition, timers: {} });

export const bugs = [
  { id: 'no-anti-entropy', what: 'a lost message is never repaired', inject: () => simulation(mistaken, COUNTER) },
];
