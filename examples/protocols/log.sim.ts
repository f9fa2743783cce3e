import { durableCausal } from 'troupe/broadcast';
import { replicated } from 'troupe/compose';
import { LOG, simulation } from 'troupe/workloads';
import { log } from './log.ts';

export default simulation(log, LOG);

const mistaken = replicated(log.definition, durableCausal());

export const bugs = [
  { id: 'causal-order', what: 'members order concurrent appends differently', inject: () => simulation(mistaken, LOG) },
];
