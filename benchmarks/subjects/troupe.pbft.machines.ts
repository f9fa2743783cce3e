import { definePbft, keyValue } from 'troupe/pbft';
import { VIEW_CHANGE_MILLISECONDS } from '../workloads/pbft.ts';
import { tallyMachine } from '../workloads/tally-machine.ts';

export const Tally = definePbft(import.meta, 'Tally', tallyMachine);

export const Store = definePbft(import.meta, 'Store', keyValue());

export const QuickTally = definePbft(import.meta, 'QuickTally', tallyMachine, {
  pbft: { viewChangeTicks: VIEW_CHANGE_MILLISECONDS, retransmitTicks: 20 },
});
