import { defineEntity } from 'troupe/entity';
import { defineQueue, enqueue } from 'troupe/queue';

export const Receipts = defineQueue<{ order: string; items: string[] }>(import.meta, 'Receipts');

/** Each customer has a cart. Its state is saved before a handler replies. */
export const Cart = defineEntity(import.meta, 'Cart', {
  init: () => ({ items: [] as string[], orders: 0 }),
  on: {
    add: (state, item: string) => state.items.push(item),
    // One save empties the cart and adds the job, so a crash keeps both or neither.
    checkOut(state, _none: undefined, ctx) {
      const order = `${ctx.key}-${++state.orders}`;
      enqueue(ctx, Receipts, { order, items: state.items.splice(0) });
      return order;
    },
    orders: (state) => state.orders,
  },
});

export const shop = { entities: [Cart], queues: [Receipts] };
