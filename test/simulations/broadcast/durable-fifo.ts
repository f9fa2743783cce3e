import { durableFifo } from '@troupe/broadcast';
import { ledgerSimulation } from './ledger.ts';

/** The simulation that `troupe sim durable-fifo` runs. */
export default ledgerSimulation(durableFifo(), 'fifo');
