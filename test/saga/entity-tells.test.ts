import { defineEntity } from 'troupe/entity';
import { defineSaga, start, steps } from 'troupe/saga';
import { expect, it } from 'vitest';
import { HOUR, openApplication } from '../durable/rules/incidents.fixture.ts';

const Ledger = defineEntity(import.meta, 'Ledger', {
  init: () => ({ count: 0 }),
  on: {
    async book(state, _none: undefined, ctx) {
      await ctx.sleep(1_000);
      state.count++;
    },
    count: (state) => state.count,
  },
});
const Pay = defineSaga(
  import.meta,
  'Pay',
  steps<'send' | 'tell'>().step('book', {
    async action({ ctx, data: verb, uniqueKey, attempt }) {
      const ledger = ctx.entity(Ledger, '');
      await (verb === 'send' ? ledger.send.book(undefined, { requestId: uniqueKey }) : ledger.tell.book());
      if (attempt < 3) throw new Error('HTTP 503');
    },
    retry: { attempts: 3, backoff: { min: 10, max: 10 } },
  }),
);

it.each(['crash', 'outage'] as const)(
  'the send of a saga applies once, despite the %s of its entity',
  async (incident) => {
    await using kit = await openApplication({ entities: [Ledger] });
    const sagas = await start(kit.system, { saga: Pay, storage: 'memory' });
    expect(await kit.settle(sagas.run('send'))).toMatchObject({ status: 'completed' });
    await kit.suffer(incident);
    await kit.system.advance(HOUR);
    expect(await kit.system.entity(Ledger, '').ask.count()).toBe(1);
  },
);

it('the tell of a saga is rejected, because each attempt would apply it', async () => {
  await using kit = await openApplication({ entities: [Ledger] });
  const sagas = await start(kit.system, { saga: Pay, storage: 'memory' });
  expect(await kit.settle(sagas.run('tell'), HOUR)).toMatchObject({ failure: { code: 'TROUPE_ENTITY_TELL_INVALID' } });
  expect(await kit.system.entity(Ledger, '').ask.count()).toBe(0);
});
