import { definePbft } from 'troupe/pbft';
import { ledger } from '../byzantine-ledger/ledger.ts';

/** Only the client that an account is named after can spend from it. */
const owned: typeof ledger = {
  ...ledger,
  apply: (balances, transfer, at) => (at.sender === transfer.from ? ledger.apply(balances, transfer, at) : 'declined'),
};

export const Ledger = definePbft(import.meta, 'Ledger', owned);
