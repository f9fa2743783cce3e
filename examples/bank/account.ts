/**
 * A bank account. It rejects an overdraft with a `Refusal` and keeps running. An invalid amount is treated as a bug:
 * the account fails, and restarts with the balance from the journal.
 */

import { defineActor, type Ref, Refusal } from 'troupe';
import type { JournalProtocol } from './journal.ts';

export interface AccountProtocol {
  /** Returns the new balance. */
  change(amount: number): number;
  balance(): number;
}

export interface Opening {
  readonly account: string;
  readonly journal: Ref<JournalProtocol>;
}

export const Account = defineActor(import.meta, 'Account', {
  init: ({ account, journal }: Opening) => ({ account, journal, balance: 0 }),
  hooks: {
    async started(state) {
      state.balance = await state.journal.ask.balanceOf(state.account);
    },
  },
  on: {
    async change(state, amount: number) {
      if (!Number.isSafeInteger(amount)) throw new TypeError(`Expected an amount in whole cents, got ${amount}.`);
      if (state.balance + amount < 0)
        throw new Refusal(`Cannot withdraw ${-amount} cents from ${state.account}: the balance is ${state.balance}.`);
      state.balance = await state.journal.ask.record({ account: state.account, amount });
      return state.balance;
    },
    balance: (state) => state.balance,
  },
});
