import { definePbft } from 'troupe/pbft';
import { ledger } from '../byzantine-ledger/ledger.ts';

export const Ledger = definePbft(import.meta, 'Ledger', ledger);
