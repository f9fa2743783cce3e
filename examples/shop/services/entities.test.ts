import { start } from 'troupe/durable';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';
import { CANCELLED } from './machine.ts';
import { Orders } from './orders.ts';
import { Payment } from './payments.ts';

const order = (id: string) => ({ id, user: 'ann', sku: 'tea', quantity: 1, cents: 300 });
const fence = (token: number) => ({ key: 'user:ann', token });

it('rejects a charge or an order that arrives after its compensation', async () => {
  await using system = testSystem();
  await start(system, { entities: [Orders, Payment], storage: 'memory' });
  const [payment, orders] = [system.entity(Payment, '1'), system.entity(Orders, 'ann')];
  await Promise.all([payment.ask.refund(), orders.ask.cancel('1')]);
  expect(await payment.ask.charge(300)).toEqual(CANCELLED);
  expect(await orders.ask.create({ order: order('1'), fence: fence(1) })).toEqual(CANCELLED);
  expect([(await payment.ask.read()).cents, await orders.ask.list()]).toEqual([0, []]);
});

it('accepts only a repeated order from a former holder of the lock', async () => {
  await using system = testSystem();
  await start(system, { entities: [Orders], storage: 'memory' });
  const { ask } = system.entity(Orders, 'ann');
  await ask.create({ order: order('1'), fence: fence(1) });
  expect(await ask.open(fence(2))).toEqual({ spent: 300 });
  expect(await ask.create({ order: order('1'), fence: fence(1) })).toEqual({});
  expect(await ask.create({ order: order('2'), fence: fence(1) })).toEqual({ rejected: 'lock lost' });
  expect(await ask.list()).toEqual([order('1')]);
});
