/** The shop is killed and loses power while a customer orders. To see a failure, remove `{ requestId }`. */
import { setTimeout } from 'node:timers/promises';
import { createSystem, isTroupeError } from 'troupe';
import { start } from 'troupe/durable';
import { defineProcessSimulation, NO_BROKER_FAULTS } from 'troupe/sim';
import { Cart, Receipts, shop } from './shop.ts';

export default defineProcessSimulation({
  name: 'shop',
  observed: () => ({ orders: [] as string[], receipts: new Set<string>() }),
  processes: {
    async shop({ observed }) {
      const system = await createSystem();
      const app = await start(system, { ...shop, storage: { directory: 'data' } });
      app.queues.consume(Receipts, ({ payload }) => void observed.receipts.add(payload.order));
      return async (requestId: string): Promise<string> => {
        const order = await system.entity(Cart, 'ann').ask.checkOut(undefined, { requestId });
        await setTimeout(20); // a slow response: a crash here keeps the order, but the customer gets no reply
        return order;
      };
    },
  },
  faults: { processes: { gapMax: 500, lengthMax: 500 }, broker: NO_BROKER_FAULTS },
  safetyTicks: 2_000,
  async run(world) {
    const { orders } = world.observed;
    while (!world.isHealed || orders.length === 0) {
      const requestId = `checkout-${orders.length}`;
      try {
        orders.push(await world.call('shop', (checkOut) => checkOut(requestId)));
      } catch (error) {
        if (!isTroupeError(error)) throw error; // otherwise, the next round repeats the call
        await world.sleep(100);
      }
    }
  },
  always: {
    'each checkout makes one order': ({ observed }) => observed.orders.every((id, index) => id === `ann-${index + 1}`),
  },
  eventually: {
    'every order gets a receipt': ({ observed }) => observed.orders.every((id) => observed.receipts.has(id)),
  },
  sometimes: { 'the shop loses power': ({ exits }) => exits.some(({ reason }) => reason === 'power-loss') },
});
