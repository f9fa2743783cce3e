import { ledger } from '../byzantine-ledger/ledger.ts';

/** Only the client that an account is named after can spend from it. */
export const owned: typeof ledger = {
  ...ledger,
  create: () => ledger.create().set('bank', 1_000_000),
  apply: (balances, transfer, at) => (at.sender === transfer.from ? ledger.apply(balances, transfer, at) : 'declined'),
};
