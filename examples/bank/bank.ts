/**
 * The bank spawns the accounts as its children and supervises them. A failed account is restarted. If that happens too
 * often, the bank itself fails, and its own supervisor restarts it with all its accounts.
 */

import { defineActor, isTroupeError, type Ref, Refusal } from 'troupe';
import { Account, type AccountProtocol } from './account.ts';
import type { JournalProtocol } from './journal.ts';

export interface Charter {
  readonly journal: Ref<JournalProtocol>;
  readonly accounts: readonly string[];
}

export interface Transfer {
  readonly from: string;
  readonly to: string;
  /** Cents. */
  readonly amount: number;
}

export const Bank = defineActor(import.meta, 'Bank', {
  init: (charter: Charter) => ({ charter, accounts: new Map<string, Ref<AccountProtocol>>() }),
  supervision: { strategy: 'one-for-one', intensity: 2, period: 10_000 },
  hooks: {
    async started({ charter, accounts }, ctx) {
      for (const account of charter.accounts)
        accounts.set(account, await ctx.spawn(Account, { account, journal: charter.journal }));
    },
  },
  on: {
    /**
     * Withdraws, then deposits, and refunds the payer if the deposit fails. If the bank crashes in between, the money
     * is lost. Surviving that would need a saga that records its progress.
     */
    async transfer({ accounts }, { from, to, amount }: Transfer) {
      const [payer, payee] = [find(accounts, from), find(accounts, to)];
      await refuseOnFailure(payer.ask.change(-amount));
      try {
        await payee.ask.change(amount);
      } catch (error) {
        await payer.ask.change(amount);
        throw new Refusal(
          `The transfer of ${amount} cents to ${to} failed and ${from} was refunded: ${(error as Error).message}`,
        );
      }
    },
    /** Applies an unvalidated adjustment. */
    async correct({ accounts }, { account, amount }: { readonly account: string; readonly amount: number }) {
      return await refuseOnFailure(find(accounts, account).ask.change(amount));
    },
    balance: ({ accounts }, account: string) => find(accounts, account).ask.balance(),
  },
});

function find(accounts: ReadonlyMap<string, Ref<AccountProtocol>>, name: string): Ref<AccountProtocol> {
  const account = accounts.get(name);
  if (account === undefined)
    throw new Refusal(`Unknown account ${name}. The accounts are ${[...accounts.keys()].join(', ')}.`);
  return account;
}

/** Turns an account's failure into a `Refusal`, so that the caller gets an error and the bank keeps running. */
async function refuseOnFailure<T>(answer: Promise<T>): Promise<T> {
  try {
    return await answer;
  } catch (error) {
    throw isTroupeError(error, 'TROUPE_REFUSED') ? error : new Refusal((error as Error).message);
  }
}
