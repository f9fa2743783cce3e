/** Programs of release 0.3.0 that release 0.4.0 broke. */
import { start } from 'troupe/durable';
import * as entity from 'troupe/entity';
import { testSystem } from 'troupe/testkit';
import { defineWorkflow } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { newDisk } from '../entity/fixtures/kit.ts';

const Counter = entity.defineEntity(import.meta, 'Counter', {
  init: () => ({ count: 0 }),
  on: { add: (state) => ++state.count, erase: (_state, _: undefined, ctx) => ctx.erase() },
});
const Backfill = defineWorkflow(import.meta, 'Backfill', (flow, delay: number) => flow.sleep(delay), {
  retention: 60_000,
});
const Order = defineWorkflow(import.meta, 'Order', async () => 'shipped');

it.each([
  ['healthy', 'a completed run', undefined, 0],
  ['healthy', 'a completed run', '0.4', 0],
  ['degraded', 'a sleeping run', undefined, 60_000],
] as const)(
  'durable: is %s after dropping definitions with %s and an erased entity (defaults: %s)',
  async (state, _, defaults, delay) => {
    const storage = await newDisk();
    await using system = testSystem({ ...(defaults && { defaults }) });
    const first = await start(system, { entities: [Counter], workflows: [Backfill, Order], storage });
    await first.workflows.begin(Backfill, delay);
    await system.entity(Counter, 'a').ask.add(undefined, { requestId: 'a' });
    await system.entity(Counter, 'a').ask.erase();
    await system.advance(1_000);
    await Promise.all([first.close(), system.advance(10_000)]);
    await start(system, { workflows: [Order], storage });
    await system.advance(700_000);
    const problems = (await system.health()).parts.filter((part) => part.state !== 'ok');
    expect(problems).toMatchObject(state === 'healthy' ? [] : [{ state, reason: expect.stringContaining('Backfill') }]);
  },
);

it('entity: a custom store with only a storeId gets no other record type for 1,500 request ids', async () => {
  const storage = { ...(await newDisk(false)), storeId: 'shop' };
  await using system = testSystem();
  await entity.start(system, { entities: [Counter], storage });
  const add = (id: number) => system.entity(Counter, 'a').ask.add(undefined, { requestId: `${id}` });
  await Promise.all(Array.from({ length: 1_500 }, (_, id) => add(id)));
  await system.advance(5_000);
  expect([await add(0), await add(1_500)]).toEqual([1, 1_501]);
  expect(new Set(storage.saves.flat().map(({ type }) => type))).toEqual(new Set(['Counter']));
});
