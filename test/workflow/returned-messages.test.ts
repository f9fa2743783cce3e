/** A run returns the messages that it rejects to the entity that sent them. */
import { unpack } from 'msgpackr';
import { defineEntity } from 'troupe/entity';
import { beginWorkflow, sendEvent } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { setUpApplication } from './fixtures/application.ts';
import { define } from './fixtures/kit.ts';

const Order = define(async () => 'done');
const Desk = defineEntity(import.meta, 'Desk', {
  init: () => ({ sent: 0 }),
  on: {
    begin(state, _none: undefined, ctx) {
      beginWorkflow(ctx, Order, ++state.sent, { id: 'r' });
    },
    event(state, _none: undefined, ctx) {
      sendEvent(ctx, Order, 'r', 'late', ++state.sent);
    },
  },
});

describe.each(['begin', 'event'] as const)('the %s of an entity that a run rejects', (kind) => {
  it('is set aside in a record of format 5', async () => {
    const kit = await setUpApplication({ entities: [Desk], workflows: [Order] });
    await kit.app.workflows.run(Order, 0, { id: 'r' });
    await kit.system.entity(Desk, '').ask[kind]();
    await kit.system.advance(60_000);
    const [format] = unpack(Buffer.from((await kit.recordOf('Desk', '')) as Uint8Array));
    const kinds = await Array.fromAsync(kit.app.entities.setAside(Desk), (message) => message.kind);
    expect([format, kinds, kit.logged('a message to a run was dropped')]).toEqual([5, ['troupe:returned'], []]);
  });
});
