/**
 * Systems in one program share only the main thread. To one system, an actor of another is ordinary application code.
 */

import { createSystem, defineActor } from 'troupe';
import { expect, it } from 'vitest';
import { Worker, type WorkerRef } from './fixtures/worker.ts';
import { SILENT } from './hosts.ts';

/** Refs cannot be sent between systems, but variables are shared. */
let abroad: WorkerRef;
const Traveller = defineActor(import.meta, 'Traveller', {
  init: () => ({}),
  on: {
    tell: () => abroad.tell.putSender(),
    async tellLater(_state, _none: undefined, ctx) {
      await ctx.sleep(1);
      abroad.tell.putSender();
    },
    ask: () => abroad.ask.ownName(),
  },
});

const start = (nodes: 'inline' | 1) => createSystem({ nodes, logger: SILENT, handleSigterm: false });

it.each(['main', 'n1'])('a message to an actor of another system, on %s, has no sender there', async (node) => {
  await using home = await start('inline');
  await using other = await start(1);
  const traveller = await home.spawn(Traveller);
  // This actor has the same serial number as the traveller.
  const native = await other.spawn(Worker, undefined, { node: 'main' });
  expect(`${native}`.split('#')[1]).toBe(`${traveller}`.split('#')[1]);
  abroad = await other.spawn(Worker, undefined, { node });
  await traveller.ask.tell();
  await traveller.ask.tellLater();
  expect(await traveller.ask.ask()).toBe(`${abroad}`);
  expect(await abroad.ask.items()).toEqual(['nobody', 'nobody']);
  expect(await abroad.ask.echo(native)).toBe(native);
  expect(await (await other.spawn(Worker, undefined, { node: 'n1' })).ask.echo(native)).toBe(native);
});
