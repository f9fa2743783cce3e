import type { Flow } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { define, never, setUp, setUpUnder } from './fixtures/kit.ts';

const HOUR = 3_600_000;

it('parks a loop whose wait in an async function would take an event, and keeps that event, under the stored rules of 0.4', async () => {
  const polling = (reusesWait: boolean) =>
    define(async (flow) => {
      const approval = async () => await flow.waitFor('e');
      let wait = approval();
      while (!(await Promise.race([wait, flow.sleep(HOUR)]))) if (!reusesWait) wait = approval();
      return await wait;
    });
  const kit = await setUpUnder('0.4', polling(false));
  await kit.begin();
  await kit.system.advance(HOUR);
  await kit.workflows.send('W', 'r', 'e', 'ann');
  expect(await kit.get()).toMatchObject({ status: 'parked', error: { code: 'TROUPE_WORKFLOW_WAIT_DUPLICATE' } });
  await kit.restart(polling(true));
  await kit.workflows.retry('W', 'r');
  expect(await kit.result()).toBe('ann');
});

it('gives one event to each of the waits that begin together', async () => {
  const kit = await setUp(define((flow) => Promise.all([flow.waitFor('e'), flow.waitFor('e')])));
  await kit.begin();
  for (const value of [1, 2]) await kit.restart().then(() => kit.workflows.send('W', 'r', 'e', value));
  expect(await kit.result()).toEqual([1, 2]);
});

it('applies deadlines to the events and child results that a parked run receives', async () => {
  const wait = (flow: Flow, name: string) => flow.waitFor(name, { timeout: HOUR }).catch(() => 'timed out');
  const Child = define((flow) => flow.sleep(4 * HOUR).then(() => 'child'), 'Child');
  const body = (flow: Flow) =>
    Promise.all([
      wait(flow, 'early'),
      wait(flow, 'late'),
      Promise.race([flow.child('c', Child, 0), flow.sleep(3 * HOUR).then(() => 'timed out')]),
    ]);
  const kit = await setUp(define(body), Child);
  await kit.begin();
  await kit.restart(define(never), Child);
  for (const name of ['early', 'late']) await kit.settle(kit.workflows.send('W', 'r', name, name), 2.5 * HOUR);
  await kit.restart(define(body), Child);
  await kit.workflows.retry('W', 'r');
  expect(await kit.result()).toEqual(['early', 'timed out', 'timed out']);
  const waits = (await kit.workflows.history('W', 'r')).filter(({ kind }) => kind === 'wait');
  expect(waits.map(({ status }) => status)).toEqual(['completed', 'failed']);
});
