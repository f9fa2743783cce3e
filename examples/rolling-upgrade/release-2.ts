/** The next program. It counts cents, charges a fee and has a new read. It keeps version 1 unchanged. */
import { defineReplicated, replicated } from 'troupe/compose';
import { v1 } from './release-1.ts';

export const FEE_CENTS = 3;

const v2 = replicated({
  version: 2,
  previous: v1,
  migrate: ({ euros }) => ({ cents: new Map([...euros].map(([account, balance]) => [account, 100 * balance])) }),
  init: () => ({ cents: new Map<string, number>() }),
  on: {
    deposit({ cents }, { account, amount }: { account: string; amount: number }) {
      const balance = (cents.get(account) ?? 0) + 100 * amount - FEE_CENTS;
      cents.set(account, balance);
      return balance / 100;
    },
  },
  reads: { balances: ({ cents }) => cents },
});

export const Bank = defineReplicated(import.meta, 'Bank', v2, 'raft');
