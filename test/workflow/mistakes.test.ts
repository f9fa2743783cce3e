/** Bugs in a workflow, and trouble that is not its fault. */
import { defineEntity, startEntities } from 'troupe/entity';
import { type AnyWorkflow, type Flow, type StepAttempt, StepRejection } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { define, never, setUp } from './fixtures/kit.ts';

const HOUR = 3_600_000;
const once = { retry: { attempts: 1 } };

it('waits for entities to start, and applies a step and its compensation with one key, at any depth', async () => {
  const Wallet = defineEntity(import.meta, 'Wallet', {
    init: () => ({ sums: [] as number[] }),
    on: { add: (state, cents: number) => (state.sums = [...state.sums, cents]) },
  });
  const keys = new Set<string>();
  const add =
    (...amounts: number[]) =>
    async ({ ctx, key, uniqueKey }: StepAttempt) => {
      keys.add(uniqueKey);
      for (const cents of amounts) await ctx.entity(Wallet, '').ask.add(cents, { requestId: key });
    };
  const W: AnyWorkflow = define(async (flow, depth: number) => {
    if (depth < 6) return flow.child('c'.repeat(128), W, depth + 1);
    // The compensation first repeats the step's call, which may not have arrived.
    await flow.step('charge', add(-30, -30), { ...once, compensate: add(-30, 30, 30) });
    throw new StepRejection('out of stock');
  });
  const kit = await setUp(W);
  await kit.begin(0);
  await kit.system.advance(60_000);
  await startEntities(kit.system, { entities: [Wallet], storage: 'memory' });
  expect(await kit.result(40_000)).toMatchObject({ code: 'TROUPE_WORKFLOW_FAILED' });
  expect([await kit.system.entity(Wallet, '').ask.add(0), keys.size]).toEqual([[-30, 30, 0], 2]);
});

it('gives a later run with the same id other unique keys', async () => {
  const kit = await setUp(define((flow) => flow.step('s', ({ uniqueKey }) => uniqueKey), 'W', { retention: 1_000 }));
  const run = () => kit.settle(kit.workflows.run('W', 0, { id: 'r' }), 2_000);
  const [first, second] = [await run(), await run()];
  expect(first).toMatch(/^\w{8}(-\w{4}){3}-\w{12}$/);
  expect(second).not.toBe(first);
});

const bug = (): never => {
  throw new TypeError('a bug');
};

it.each<[string, (flow: Flow) => Promise<unknown>]>([
  ['a TypeError in the function', bug],
  ['a TypeError in a step', (flow) => flow.step('t', bug, once)],
  ['a result that cannot be stored', (flow) => flow.step('t', () => bug)],
  ['flow.random in a step', (flow) => flow.step('t', () => flow.random(), once)],
])('parks a run for %s, and resumes it after a fix', async (_name, broken) => {
  const calls: string[] = [];
  const using = (part: typeof broken) =>
    define(
      async (flow) => {
        const start = flow.now();
        await flow.step('s', () => calls.push('do'), { compensate: () => calls.push('undo') });
        const [value] = await Promise.all([part(flow), flow.sleep(start + 3 * HOUR - flow.now())]);
        return [value, Math.round((flow.now() - start) / HOUR)];
      },
      'W',
      { parkOnError: true },
    );
  const kit = await setUp(using(broken));
  await kit.begin();
  expect(await kit.settle(kit.workflows.retry('W', 'r'), HOUR)).toBe(true);
  await kit.restart(using((flow) => flow.step('t', () => 'fixed')));
  expect(await kit.workflows.retry('W', 'r')).toBe(true);
  expect([await kit.result(4 * HOUR), calls]).toEqual([['fixed', 3], ['do']]);
});

it('parks a function that continues between turns, and resumes it after a fix', async () => {
  const using = (foreign?: Promise<void>) =>
    define(async (flow) => {
      const cancelled = flow.waitFor('cancel');
      await foreign;
      return flow.race([cancelled, flow.sleep(HOUR).then(() => 'shipped')]);
    });
  const { promise, resolve } = Promise.withResolvers<void>();
  const kit = await setUp(using(promise));
  await kit.begin();
  resolve();
  expect(await kit.result()).toMatchObject({ cause: { code: 'TROUPE_WORKFLOW_NONDETERMINISTIC' } });
  await kit.restart(using());
  await kit.settle(kit.workflows.retry('W', 'r'), 2 * HOUR);
  expect(await kit.result()).toBe('shipped');
});

it('times out the steps of a parked run', async () => {
  const kit = await setUp(
    define((flow) => Promise.all([flow.step('s', never), flow.sleep(1).then(() => flow.sleep(Number.NaN))])),
  );
  await kit.begin();
  await kit.system.advance(HOUR);
  expect(await kit.get()).toMatchObject({ status: 'parked', pending: [{ failures: 1 }] });
});

it('contains unhandled rejections, and keeps the fields of a rejection up to the caller of the parent', async () => {
  class Declined extends StepRejection {}
  let attempts = 0;
  const decline = () => {
    void Promise.reject(new Error(`forgotten ${++attempts}`));
    throw Object.assign(new Declined('no'), { code: 'declined', status: 402 });
  };
  const body = async (flow: Flow) => {
    const payment = (async () => await flow.step('pay', decline))();
    await flow.sleep(HOUR);
    await payment;
  };
  const Child = define(body, 'Child', { parkOnError: true });
  const kit = await setUp(
    define((flow) => flow.child('c', Child, 0)),
    Child,
  );
  await kit.begin();
  expect([await kit.result(2 * HOUR), attempts]).toMatchObject([
    { cause: { cause: { code: 'declined', status: 402 } } },
    1,
  ]);
});
