/** The application's definitions. */

import { defineEntity } from 'troupe/entity';
import { defineSaga, steps } from 'troupe/saga';

/** Counts the numbers 1, 2, 3 and so on. A repeated number changes nothing, and a lost write would leave a gap. */
export const Tally = defineEntity(import.meta, 'Tally', {
  init: () => ({ last: 0, gaps: 0 }),
  on: {
    count(state, number: number) {
      if (number > state.last + 1) state.gaps++;
      state.last = Math.max(state.last, number);
    },
    read: (state) => ({ ...state }),
  },
});

export const Order = defineSaga(
  import.meta,
  'Order',
  steps()
    .step('reserve', { action: () => 'reserved' })
    .step('ship', { action: () => 'shipped' }),
);
