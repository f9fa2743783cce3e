import { attach } from 'troupe/durable';
import { defineEntity } from 'troupe/entity';
import { defineQueue, enqueue } from 'troupe/queue';
import { beginWorkflow, defineWorkflow } from 'troupe/workflow';

export const Emails = defineQueue<string>(import.meta, 'Emails');

export const Stock = defineEntity(import.meta, 'Stock', {
  init: () => ({ sold: 0 }),
  on: { take: (state) => ++state.sold },
});

/** Uses an entity and a queue as soon as its sleep ends, and has no attempt to spare. */
export const Order = defineWorkflow(import.meta, 'Order', async (flow, delay: number) => {
  await flow.sleep(delay);
  return await flow.step(
    'ship',
    async ({ ctx, key }) => {
      await (await attach(ctx)).queues.enqueue(Emails, 'shipped', { deduplicationId: key });
      return await ctx.entity(Stock, 'tea').ask.take(undefined, { requestId: key });
    },
    { retry: { attempts: 1 } },
  );
});

export const Cart = defineEntity(import.meta, 'Cart', {
  init: () => ({ orders: 0 }),
  on: {
    checkOut(state, delay: number, ctx) {
      const id = `${ctx.key}-${++state.orders}`;
      enqueue(ctx, Emails, id);
      beginWorkflow(ctx, Order, delay, { id });
      return id;
    },
  },
});

export const SHOP = { entities: [Cart, Stock], queues: [Emails], workflows: [Order] };
