/** A renamed definition does not start empty. */

import { defineEntity } from 'troupe/entity';
import { expect, it } from 'vitest';
import { start } from './fixtures/kit.ts';

const define = (name: string) =>
  defineEntity(import.meta, name, {
    init: () => ({ count: 0 }),
    on: { add: (state) => ++state.count, erase: (_state, _none: undefined, ctx) => ctx.erase() },
  });
const [Cart, Basket, Other] = [define('Cart'), define('Basket'), define('Other')];

/** Returns a store with a hundred carts, of which the first `erased` have been erased. */
async function storeWithCarts(erased: number) {
  const { system, disk, stop } = await start([Cart, Other]);
  for (let index = 0; index < 100; index++) {
    const { ask } = system.entity(Cart, `${100 + index}`);
    await ask.add(undefined, { requestId: 'first' });
    if (index < erased) await ask.erase();
  }
  await stop();
  return { disk };
}

it.each([0, 99])('rejects every start that replaces a definition with data, after %i erases', async (erased) => {
  const options = await storeWithCarts(erased);
  const error = { code: 'TROUPE_ENTITY_DEFINITION_MISSING', data: { type: 'Cart', added: 'Basket' } };
  for (const entities of [[Basket], [Basket, Other]])
    await expect(start(entities, options)).rejects.toMatchObject(error);
  expect(await (await start([Cart], options)).system.entity(Cart, '199').ask.add()).toBe(2);
});

it.each([
  ['omits a definition', 0, [[Other]]],
  ['adds a definition before it omits another', 0, [[Cart, Basket], [Basket]]],
  ['replaces a definition whose entities were erased', 100, [[Basket]]],
] as const)('accepts a program that %s', async (_what, erased, starts) => {
  const options = await storeWithCarts(erased);
  for (const entities of starts) {
    const { system, stop } = await start(entities, options);
    expect(await system.entity(entities[0], 'new').ask.add()).toBe(1);
    await stop();
  }
});
