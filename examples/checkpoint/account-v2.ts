/** The second version of `account.ts`. It counts the payments that it receives, and has a handler that reports them. */

import { defineActor, type Ref } from 'troupe';
import type { AccountProtocol, Opening } from './account.ts';

export const Account = defineActor(import.meta, 'Account', {
  init: ({ balance, hasBaton }: Opening) => ({
    balance,
    hasBaton,
    others: [] as readonly Ref<AccountProtocol>[],
    received: 0,
  }),
  version: 2,
  migrate: (state) => ({ ...state, received: 0 }),
  on: {
    // A restore matches handlers by name, so a new one can go anywhere.
    received: (state) => state.received,
    meet(state, others: readonly Ref<AccountProtocol>[], ctx) {
      state.others = others;
      if (others.length > 0) ctx.self.tell.pay();
    },
    pay(state, _: undefined, ctx) {
      const other = state.others[ctx.choose('other', state.others.length)] as Ref<AccountProtocol>;
      const amount = ctx.choose('amount', state.balance + 1);
      state.balance -= amount;
      other.tell.receive(amount);
      if (state.hasBaton) other.tell.baton();
      state.hasBaton = false;
      ctx.after(1 + ctx.choose('rest', 5), 'pay');
    },
    receive(state, amount: number) {
      state.balance += amount;
      state.received++;
    },
    baton(state) {
      state.hasBaton = true;
    },
  },
});
