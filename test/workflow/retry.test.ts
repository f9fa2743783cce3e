/** The ways out of a run that an outage has parked. */
import type { Flow } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { define, setUp } from './fixtures/kit.ts';

const HOUR = 3_600_000;
type Body = (flight: Promise<string>, hotel: Promise<string>, flow: Flow) => Promise<unknown>;

/** The hotel fails before the flight. */
async function retried(body: Body) {
  let isDown = true;
  const book = (flow: Flow, name: string, attempts: number) =>
    flow.step(name, async () => (isDown ? Promise.reject(new Error('HTTP 503')) : name), { retry: { attempts } });
  const kit = await setUp(
    define(async (flow) => {
      const result = await body(book(flow, 'flight', 2), book(flow, 'hotel', 1), flow);
      await flow.waitFor('end');
      return result;
    }),
  );
  await kit.begin();
  expect(await kit.result(HOUR)).toMatchObject({ code: 'TROUPE_WORKFLOW_PARKED' });
  isDown = false;
  await kit.settle(kit.workflows.retry('W', 'r'));
  await kit.restart();
  await kit.workflows.send('W', 'r', 'end');
  return kit;
}

it.each<[string, Body, unknown]>([
  ['together', (flight, hotel) => Promise.all([flight, hotel]), ['flight', 'hotel']],
  ['one by one', async (flight, hotel) => [await flight, await hotel], ['flight', 'hotel']],
  ['with Promise.any', (flight, hotel) => Promise.any([flight, hotel]), 'flight'],
  ['with an error of its own', (flight) => flight.catch(() => Promise.reject(new Error('no trip'))), 'flight'],
  [
    'after other operations',
    (_flight, hotel, flow) =>
      flow
        .sleep(60_000)
        .then(() => flow.step('pack', () => {}))
        .then(() => hotel),
    'hotel',
  ],
])('one retry repeats the failed steps that the function awaits %s', async (_how, body, expected) => {
  expect(await (await retried(body)).result()).toEqual(expected);
});

it.each([0, 60_000])(
  'a retry keeps a failure on which the function has acted after %i ms, and logs why',
  async (delay) => {
    const kit = await retried(async (flight, _hotel, flow) => {
      await flow.sleep(delay);
      await flight.finally(() => flow.step('unlock', () => {}));
    });
    expect(await kit.get()).toMatchObject({ status: 'parked', error: { message: 'HTTP 503' } });
    expect(kit.logged('a retry cannot repeat')).toMatchObject([{ fields: { step: 'flight' } }]);
  },
);

it('logs each time that a parked run makes its schedule skip', async () => {
  const kit = await setUp(define(() => Promise.reject(new TypeError('a bug'))));
  await kit.settle(kit.workflows.schedule('W', 'hourly', { cron: '30 * * * *' }), 3 * HOUR);
  expect(kit.logged('a schedule skipped')).toMatchObject([{ level: 'warn' }, { level: 'warn' }]);
});
