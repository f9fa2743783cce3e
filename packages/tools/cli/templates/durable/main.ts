/** Run it twice: the order numbers continue, because the cart is stored in `data`. */
import { createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { Cart, Receipts, shop } from './shop.ts';

await using system = await createSystem({ nodes: 2 });
await using app = await start(system, { ...shop, storage: { directory: 'data' } });

const sent = Promise.withResolvers<void>();
app.queues.consume(Receipts, ({ payload }) => {
  // A job can run twice after a crash. Give a real mail service the message's `uniqueId` as an idempotency key.
  console.log(`Receipt for order ${payload.order}: ${payload.items.join(', ')}`);
  sent.resolve();
});

const cart = system.entity(Cart, 'ann');
await cart.ask.add('tea');
await cart.ask.checkOut();
await sent.promise;
