import { definePaxos } from 'troupe/paxos';
import { tallyMachine } from '../workloads/tally-machine.ts';

export const PaxosTally = definePaxos(import.meta, 'PaxosTally', tallyMachine);
