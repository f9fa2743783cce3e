/** A state whose class cannot be decoded gives a typed error, and does not crash the node. */

import { registerClass } from 'troupe';
import { defineEntity } from 'troupe/entity';
import { expect, it } from 'vitest';
import { start } from './fixtures/kit.ts';

class Price {
  cents: number;

  constructor(cents: number) {
    this.cents = cents;
  }
}

let centsMax = 100;
registerClass('failing-decode.Price', Price, {
  encode: ({ cents }) => cents,
  decode(cents) {
    if (cents > centsMax) throw new RangeError('The price is too high.');
    return new Price(cents);
  },
});

const Product = defineEntity(import.meta, 'Product', {
  init: () => ({ price: new Price(1) }),
  on: {
    set: (state, cents: number) => void (state.price = new Price(cents)),
    get: (state) => state.price.cents,
  },
});

it('rejects a state that could not be read again, and keeps the previous one', async () => {
  const product = (await start([Product])).system.entity(Product, 'a');
  await product.ask.set(5);
  await expect(product.ask.set(500)).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
  expect(await product.ask.get()).toBe(5);
});

it('rejects calls while the saved state cannot be decoded, and then continues', async () => {
  const product = (await start([Product])).system.entity(Product, 'a');
  await product.ask.set(50);
  centsMax = 10;
  for (const cents of [2, 3])
    await expect(product.ask.set(cents)).rejects.toMatchObject({ code: 'TROUPE_ENTITY_UNREADABLE' });
  centsMax = 100;
  expect(await product.ask.get()).toBe(50);
});
