/** Calls that follow work which an entity has acknowledged, or the end of a run's retention. */
import { defineEntity } from 'troupe/entity';
import { beginWorkflow, sendEvent } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { setUpApplication } from './fixtures/application.ts';
import { define } from './fixtures/kit.ts';

const Pair = define(async (flow) => [await flow.waitFor('next'), await flow.waitFor('next')]);
const Sender = defineEntity(import.meta, 'Sender', {
  init: () => ({}),
  on: {
    begin: (_state, id: string, ctx) => beginWorkflow(ctx, Pair, 0, { id }),
    notify(_state, id: string, ctx) {
      for (const n of [1, 2]) sendEvent(ctx, Pair, id, 'next', n);
    },
  },
});

it('reads follow the begin and the events of an entity that has replied', async () => {
  const { system, app } = await setUpApplication({ entities: [Sender], workflows: [Pair] });
  const { ask } = system.entity(Sender, '');
  await ask.begin('r');
  const result = app.workflows.result(Pair, 'r');
  expect(await app.workflows.get(Pair, 'r')).toMatchObject({ status: 'waiting' });
  await ask.notify('r');
  expect(await app.workflows.get(Pair, 'r')).toMatchObject({ status: 'completed' });
  expect(await result).toEqual([1, 2]);
});

it.each(['begin', 'send', 'get'] as const)(
  '%s does not find a run that has expired during a downtime',
  async (call) => {
    const workflows = [define(async (flow, input) => [input, await flow.waitFor('go')], 'W', { retention: 1_000 })];
    const kit = await setUpApplication({ workflows });
    await kit.app.workflows.send('W', 'r', 'go', 1, { begin: { input: 'first' } });
    await kit.restart(2_000);
    if (call === 'get') return expect(await kit.app.workflows.get('W', 'r')).toBeUndefined();
    if (call === 'begin') await kit.app.workflows.begin('W', 'second', { id: 'r' });
    await kit.app.workflows.send('W', 'r', 'go', 2, { begin: { input: 'second' } });
    expect(await kit.app.workflows.result('W', 'r')).toEqual(['second', 2]);
  },
);
