import { defineEntity } from 'troupe/entity';
import { defineSaga, start, steps } from 'troupe/saga';
import { expect, it } from 'vitest';
import { HOUR, openApplication } from '../durable/rules/incidents.fixture.ts';

const Ledger = defineEntity(import.meta, 'Ledger', {
  init: () => ({ keys: new Set<string>() }),
  on: {
    async book(state, key: string, ctx) {
      await ctx.sleep(1_000);
      state.keys.add(key);
    },
    count: (state) => state.keys.size,
  },
});
const Pay = defineSaga(
  import.meta,
  'Pay',
  steps<null>().step('book', { action: ({ ctx, key }) => ctx.entity(Ledger, '').tell.book(key) }),
);

it.each(['crash', 'outage'] as const)(
  'the tell of a completed saga survives the %s of its entity',
  async (incident) => {
    await using kit = await openApplication({ entities: [Ledger] });
    const sagas = await start(kit.system, { saga: Pay, storage: 'memory' });
    expect(await kit.settle(sagas.run(null))).toMatchObject({ status: 'completed' });
    await kit.suffer(incident);
    await kit.system.advance(HOUR);
    expect(await kit.system.entity(Ledger, '').ask.count()).toBe(1);
  },
);
