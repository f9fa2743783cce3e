import { definePbft } from 'troupe/pbft';
import { ledger } from '../byzantine-ledger/ledger.ts';

export const MovingLedger = definePbft(import.meta, 'MovingLedger', ledger);
