/** An ambiguous request is an error, and changes nothing. */
import * as fc from 'fast-check';
import { defineEntity } from 'troupe/entity';
import { expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';
import { briefIncident, openApplication } from './incidents.fixture.ts';

const Cart = defineEntity(import.meta, 'Cart', {
  init: () => ({ items: [] as string[] }),
  on: {
    add: (state, item: string) => void state.items.push(item),
    checkOut(state, afterwards: string, ctx) {
      ctx.erase();
      if (afterwards === 'state') state.items.push('receipt');
      if (afterwards === 'reminder') ctx.remind('add', 1, { payload: 'receipt' });
      if (afterwards === 'item') ctx.items.put('receipt', 1);
    },
    items: (state) => state.items,
  },
});

const call = fc.record({
  message: fc.oneof(
    fc.tuple(fc.constant('add' as const), fc.constantFrom('tea', 'rum')),
    fc.tuple(
      fc.constant('checkOut' as const),
      fc.constantFrom('nothing', 'nothing', 'rest', 'state', 'reminder', 'item'),
    ),
  ),
  requestId: fc.constantFrom('a', 'b', undefined),
  incident: briefIncident,
});

it('rejects a change after an erase and a reused request id, whatever happens', async () => {
  const property = fc.property(fc.array(call, { minLength: 4, maxLength: 10 }), async (calls) => {
    await using kit = await openApplication({ entities: [Cart] });
    const { ask } = kit.system.entity(Cart, 'ann');
    const [items, applied] = [[] as string[], new Map<string, string>()];
    function model(kind: string, payload: string, requestId: string | undefined): string | undefined {
      const earlier = applied.get(`${kind} ${requestId}`);
      if (earlier !== undefined) return earlier === payload ? undefined : 'TROUPE_ENTITY_REQUEST_ID_CONFLICT';
      if (['state', 'reminder', 'item'].includes(payload)) return 'TROUPE_ENTITY_READ_ONLY';
      if (requestId !== undefined) applied.set(`${kind} ${requestId}`, payload);
      return void (kind === 'add' ? items.push(payload) : items.splice(0));
    }
    for (const {
      message: [kind, payload],
      requestId,
      incident,
    } of calls) {
      const code = await kit.settle(ask[kind](payload, requestId === undefined ? {} : { requestId }));
      expect(code).toBe(model(kind, payload, requestId));
      await kit.suffer(incident);
      expect(await ask.items()).toEqual(items);
    }
  });
  await fc.assert(property, { numRuns: repetitions(60) });
});
