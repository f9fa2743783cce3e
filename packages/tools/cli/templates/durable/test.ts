import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { Cart, Receipts, shop } from './shop.ts';

test('a repeated checkout makes one order, with a receipt', async () => {
  await using system = await createSystem();
  await using app = await start(system, { ...shop, storage: 'memory' });
  const cart = system.entity(Cart, 'ann');

  await cart.ask.add('tea');
  assert.equal(await cart.ask.checkOut(undefined, { requestId: 'click-1' }), 'ann-1');
  assert.equal(await cart.ask.checkOut(undefined, { requestId: 'click-1' }), 'ann-1');

  const receipt = await new Promise((resolve) => app.queues.consume(Receipts, ({ payload }) => resolve(payload)));
  assert.deepEqual(receipt, { order: 'ann-1', items: ['tea'] });
});
