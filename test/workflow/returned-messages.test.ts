/** Release 0.7 cannot load an entity with a returned message, so a run returns none while that release is present. */
import { unpack } from 'msgpackr';
import { defineEntity } from 'troupe/entity';
import { beginWorkflow, sendEvent } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { setUpApplication } from './fixtures/application.ts';
import { define } from './fixtures/kit.ts';

const LEVEL_OF_0_7 = 5;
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
  it('is only logged beside release 0.7, and is set aside after the upgrade', async () => {
    const kit = await setUpApplication({ entities: [Desk], workflows: [Order] });
    await kit.app.workflows.run(Order, 0, { id: 'r' });
    const { nodes } = kit.system.kernel;
    async function send() {
      await kit.system.entity(Desk, '').ask[kind]();
      await kit.system.advance(60_000);
      const [format] = unpack(Buffer.from((await kit.recordOf('Desk', '')) as Uint8Array));
      const kinds = await Array.fromAsync(kit.app.entities.setAside(Desk), (message) => message.kind);
      return { isReadableBefore: format <= 4, kinds, logged: kit.logged('a message to a run was dropped').length };
    }
    Object.defineProperty(nodes, 'remote', { value: { featureLevel: LEVEL_OF_0_7 }, configurable: true });
    expect(await send()).toEqual({ isReadableBefore: true, kinds: [], logged: 1 });
    Object.defineProperty(nodes, 'remote', { value: undefined });
    expect(await send()).toEqual({ isReadableBefore: false, kinds: ['troupe:returned'], logged: 1 });
  });
});
