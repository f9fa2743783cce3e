/** The program that is already deployed. It knows nothing about versions. */
import { defineReplicated, replicated } from 'troupe/compose';

export const v1 = replicated({
  init: () => ({ euros: new Map<string, number>() }),
  on: {
    deposit({ euros }, { account, amount }: { account: string; amount: number }) {
      const balance = (euros.get(account) ?? 0) + amount;
      euros.set(account, balance);
      return balance;
    },
  },
});

export const Bank = defineReplicated(import.meta, 'Bank', v1, 'raft');
