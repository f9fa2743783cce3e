import { defineBenchmark } from 'troupe/bench';
import { start } from 'troupe/durable';
import { Cart, shop } from './shop.ts';

export const checkouts = defineBenchmark({
  operation: 'a checkout that saves a cart and a job',
  async setup({ system, storage, concurrency }) {
    await start(system, { ...shop, storage });
    return Array.from({ length: concurrency }, (_, caller) => system.entity(Cart, `customer-${caller}`));
  },
  run: async (carts, { caller }) => await carts[caller]?.ask.checkOut(),
  async check(carts, { counts }) {
    const orders = await Promise.all(carts.map((cart) => cart.ask.orders()));
    return orders.every((count, caller) => count === counts[caller]);
  },
});
