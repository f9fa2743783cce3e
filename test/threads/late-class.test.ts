import { expect, it } from 'vitest';
import { Coin, Purse } from './fixtures/late-class.ts';
import { running } from './running.ts';

it('the first tell to a restarted node with redelivery has the instances of its classes', async () => {
  await using run = await running({ nodes: [{ name: 'n1', redeliver: 'begun' }] });
  const purse = await run.system.spawn(Purse, undefined, { node: 'n1' });
  await run.system.kill('n1');
  for (const cents of [1, 2]) purse.tell.add({ coin: new Coin(cents) });
  await run.system.whenUp('n1');
  expect(await purse.ask.areCoins(undefined, { timeout: 30_000 })).toEqual([true, true]);
});
