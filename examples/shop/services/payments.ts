/** The payment of each order, as an entity whose key is the order id. A saga may repeat both operations. */
import { defineEntity } from 'troupe/entity';
import { CANCELLED, type Verdict } from './machine.ts';

export const Payment = defineEntity(import.meta, 'Payment', {
  init: () => ({ cents: 0, isRefunded: false }),
  idle: 5_000,
  on: {
    charge(state, cents: number): Verdict {
      // A charge that timed out can arrive after its refund.
      if (state.isRefunded) return CANCELLED;
      state.cents = cents;
      return {};
    },
    refund(state) {
      state.isRefunded = true;
    },
    read: (state) => state,
  },
});
