import { durableTotalOrder } from '@troupe/broadcast';
import { ledgerSimulation } from './ledger.ts';

/** The simulation that `troupe sim durable-total-order` runs. */
export default ledgerSimulation(durableTotalOrder(), 'total');
