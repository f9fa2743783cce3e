import { definePbft } from 'troupe/pbft';
import { ledger } from '../byzantine-ledger/ledger.ts';

/** The ledger of `byzantine-ledger`, without a replica that lies. */
export const HonestLedger = definePbft(import.meta, 'HonestLedger', ledger);
