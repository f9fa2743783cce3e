import { createSystem, move } from 'troupe';
import { defineEntity, start } from 'troupe/entity';
import { expect, it } from 'vitest';

const Invoices = defineEntity(import.meta, 'Invoices', {
  init: () => ({ issued: 0 }),
  on: {
    buffer: (state) => move(Uint8Array.of(++state.issued).buffer),
    view: async (state) => ({ pdf: move(Uint8Array.of(++state.issued)) }),
  },
});

it('delivers a moved reply to a call with a requestId, and to its repeat', async () => {
  await using system = await createSystem({ nodes: 'inline', handleSigterm: false });
  await start(system, { entities: [Invoices], storage: 'memory' });
  const { ask } = system.entity(Invoices, 'shop');
  for (let attempt = 0; attempt < 2; attempt++) {
    expect(new Uint8Array(await ask.buffer(undefined, { requestId: 'a' }))).toEqual(Uint8Array.of(1));
    expect(await ask.view(undefined, { requestId: 'b' })).toEqual({ pdf: Uint8Array.of(2) });
  }
});
