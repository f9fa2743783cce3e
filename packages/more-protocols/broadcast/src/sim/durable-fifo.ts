import { durableFifo } from '../index.ts';
import { ledgerSimulation } from './ledger.ts';

/** The simulation that `troupe sim durable-fifo` runs. */
export default ledgerSimulation(durableFifo(), 'fifo');
