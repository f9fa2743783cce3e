import { durableCausal } from '@troupe/broadcast';
import { ledgerSimulation } from './ledger.ts';

/** The simulation that `troupe sim durable-causal` runs. */
export default ledgerSimulation(durableCausal(), 'causal');
