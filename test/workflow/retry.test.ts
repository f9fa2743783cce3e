/** The ways out of a run that an outage has parked. */
import type { Flow, StepAttempt } from 'troupe/workflow';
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
  [
    'with an error that has it as its cause',
    (flight) => flight.catch((cause) => Promise.reject(new Error('no trip', { cause }))),
    'flight',
  ],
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

it('a retry does not repeat a step whose error was caught before a bug, and logs how to repeat it', async () => {
  const kit = await retried(async (flight) => (await flight.catch(() => undefined as never)).length);
  expect(await kit.get()).toMatchObject({ status: 'parked', error: { name: 'TypeError' } });
  expect(kit.logged('has caught')).toMatchObject([{ fields: { step: 'flight' } }]);
});

it('does not park a step whose shard gets a new owner after each of many failed saves', async () => {
  const running: (() => void)[] = [];
  const work = ({ signal }: StepAttempt) => new Promise<void>((end) => running.push(end)).then(() => signal.aborted);
  const kit = await setUp(define((flow) => flow.step('work', work)));
  await kit.begin();
  for (let round = 0; round < 6; round++) {
    kit.disk.failsSave = true;
    await kit.settle(kit.workflows.send('W', 'r', 'unsaved'));
    kit.disk.failsSave = false;
    await kit.restart();
    running.shift()?.();
    await kit.system.advance(15_000);
  }
  running.shift()?.();
  expect(await kit.result()).toBe(false);
});

it('logs each time that a parked run makes its schedule skip', async () => {
  const kit = await setUp(define(() => Promise.reject(new TypeError('a bug'))));
  await kit.settle(kit.workflows.schedule('W', 'hourly', { cron: '30 * * * *' }), 3 * HOUR);
  expect(kit.logged('a schedule skipped')).toMatchObject([{ level: 'warn' }, { level: 'warn' }]);
});
