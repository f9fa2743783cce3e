import { definePbft } from 'troupe/pbft';
import { owned } from './accounts.ts';

export const Ledger = definePbft(import.meta, 'Ledger', owned);
