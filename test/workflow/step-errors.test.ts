import { registerClass } from 'troupe';
import { type StepAttempt, StepRejection, type Workflows } from 'troupe/workflow';
import { describe, expect, it, vi } from 'vitest';
import { define, never, setUp, setUpUnder } from './fixtures/kit.ts';

class CardDeclined extends Error {
  status = 402;
  retry = () => {};
}
registerClass('test.CardDeclined', CardDeclined);

const HOUR = 3_600_000;
const declined = new CardDeclined('no');

it.each([
  ['its class and fields', declined, CardDeclined, { status: 402 }],
  ['the fields of its cause', new StepRejection('no', { cause: declined }), StepRejection, { cause: { status: 402 } }],
  [
    'its message if it is too large',
    Object.assign(new Error('no'), { body: 'x'.repeat(2 ** 21) }),
    Error,
    { message: 'no' },
  ],
])("a step's error keeps %s, also in a replay", async (_, error, type, fields) => {
  const caught: unknown[] = [];
  const kit = await setUp(
    define(async (flow) => {
      await flow
        .step('charge', () => Promise.reject(error), { retry: { attempts: 1 } })
        .catch((thrown) => caught.push(thrown));
      await flow.sleep(HOUR);
    }),
  );
  await kit.begin();
  await kit.system.advance(5_000);
  await kit.restart();
  await kit.result(HOUR);
  expect(caught).toEqual([expect.any(type), expect.any(type)]);
  expect(caught).toMatchObject([fields, fields]);
});

it('runs a step again on retry, although its attempt returned after the timeout', async () => {
  let starts = 0;
  const body = define((flow) =>
    flow.step('copy', ({ ctx }) => (starts++ > 0 ? 'whole' : ctx.sleep(1_000).catch(() => 'partial')), {
      timeout: 100,
      retry: { attempts: 1 },
    }),
  );
  const kit = await setUpUnder('0.4', body);
  await kit.begin();
  await kit.system.advance(200);
  expect(await kit.settle(kit.workflows.retry('W', 'r'))).toBe(true);
  expect(await kit.result()).toBe('whole');
});

describe.each(['0.3', '0.4'] as const)('a step that outlasts a failed save under %s', (rules) => {
  it.each<[string, number, (attempt: StepAttempt, workflows: Workflows) => Promise<unknown>]>([
    ['is not repeated', 1, async () => {}],
    ['is repeated if it has seen its signal', 2, async ({ signal }) => signal.throwIfAborted()],
    ['is repeated if its sleep was aborted', 2, async ({ ctx }) => ctx.sleep(1)],
    ['is repeated if its heartbeat was rejected', 2, ({ heartbeat }) => heartbeat()],
    ['is repeated if its call was rejected', 2, async (_attempt, workflows) => workflows.get('W', 'other')],
  ])('%s', async (_name, expectedStarts, finish) => {
    let starts = 0;
    const reply = Promise.withResolvers<void>();
    const body = define((flow) =>
      flow.step('charge', async (attempt): Promise<string> => {
        starts++;
        await attempt.heartbeat('begun');
        await reply.promise;
        return await finish(attempt, kit.workflows).then(
          () => 'whole',
          () => 'partial',
        );
      }),
    );
    const kit = await setUpUnder(rules, body);
    await kit.begin();
    kit.disk.failsSave = true;
    kit.workflows.send('W', 'r', 'note').catch(() => {});
    await kit.system.advance(50);
    reply.resolve();
    await kit.system.advance(50);
    kit.disk.failsSave = false;
    await kit.system.advance(60_000);
    expect([await kit.result(), starts]).toEqual(['whole', expectedStarts]);
  });
});

it('does not park a step, however often failed saves interrupt it', async () => {
  let starts = 0;
  const kit = await setUp(define((flow) => flow.step('s', ({ attempt }) => (++starts > 8 ? attempt : never()))));
  await kit.begin();
  for (let outages = 0; outages < 8; outages++) {
    kit.disk.failsSave = true;
    await kit.settle(kit.workflows.send('W', 'r', 'note', undefined, { timeout: 40 }), 50);
    kit.disk.failsSave = false;
    await kit.system.advance(15_000);
  }
  expect(await kit.get()).toMatchObject({ status: 'completed', output: 1 });
});

it('repeats a step that ends early because its checkpoint was not saved', async () => {
  let starts = 0;
  const copy = ({ heartbeat }: StepAttempt): Promise<string> => {
    kit.disk.failsSave = starts++ === 0;
    return heartbeat('half').then(
      () => 'whole',
      () => 'partial',
    );
  };
  const kit = await setUpUnder(
    '0.4',
    define((flow) => flow.step('copy', copy)),
  );
  await kit.begin();
  kit.disk.failsSave = false;
  expect(await kit.result(60_000)).toBe('whole');
});

it('does not repeat a compensation that outlasts a failed save', async () => {
  const reply = Promise.withResolvers<void>();
  const compensate = vi.fn(() => reply.promise);
  const body = define(async (flow) => {
    await flow.step('charge', () => {}, { compensate: () => compensate() });
    throw new StepRejection('out of stock');
  });
  const kit = await setUpUnder('0.4', body);
  await kit.begin();
  kit.disk.failsSave = true;
  await kit.system.advance(3_000);
  reply.resolve();
  await kit.system.advance(50);
  kit.disk.failsSave = false;
  await kit.system.advance(60_000);
  expect((await kit.get())?.status).toBe('failed');
  expect(compensate).toHaveBeenCalledOnce();
});
