import { TroupeError } from 'troupe';
import { StepRejection } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { define, setUp, setUpUnder } from './fixtures/kit.ts';

const [MINUTE, HOUR] = [60_000, 3_600_000];

const payout = (hasCallback: boolean) =>
  define(async (flow) => {
    const names: unknown[] = [];
    const first = flow.waitFor('approve');
    await Promise.race([hasCallback ? first.then((name) => names.push(name)) : first, flow.sleep(1)]);
    await flow.waitFor('invoice');
    names.push(await flow.waitFor('approve'));
    await flow.sleep(HOUR);
    return names;
  });

it.each([
  ['0.2', '0.4', true, ['ann', 'bob']],
  ['0.2', '0.3', false, ['bob']],
  ['0.3', '0.4', true, ['ann', 'ann']],
  ['0.4', '0.2', false, ['ann']],
  ['0.4', '0.3', true, { code: 'TROUPE_WORKFLOW_PARKED', cause: { code: 'TROUPE_WORKFLOW_WAIT_DUPLICATE' } }],
] as const)('a run that began under %s keeps its rules under %s', async (first, second, hasCallback, expected) => {
  const kit = await setUpUnder(first, payout(hasCallback));
  await kit.begin();
  await kit.changeRules(second);
  for (const name of ['ann', 'bob']) await kit.workflows.send('W', 'r', 'approve', name);
  await kit.workflows.send('W', 'r', 'invoice');
  await kit.restart();
  expect(await kit.result(2 * HOUR)).toMatchObject(expected);
});

it('continues a run whose ambiguous race is replaced with flow.race, without losing its event', async () => {
  const polling = (isFixed: boolean) =>
    define(async (flow) => {
      for (; ; await flow.sleep(HOUR)) {
        const members = [flow.waitFor('e').then(String), flow.sleep(1)];
        const winner = await (isFixed ? flow.race(members) : Promise.race(members));
        if (winner) return winner;
      }
    });
  const kit = await setUpUnder('0.4', polling(false));
  await kit.begin();
  await kit.settle(kit.workflows.send('W', 'r', 'e', 'ann'), HOUR);
  await kit.restart(polling(true));
  expect([await kit.workflows.retry('W', 'r'), await kit.result()]).toEqual([true, 'ann']);
});

it('gives early events to concurrent listeners in the order in which they were saved', async () => {
  const Cart = define(async (flow) => {
    let count = 0;
    await flow.sleep(HOUR);
    void (async () => {
      while (await flow.waitFor('add')) count++;
    })();
    return await flow.waitFor('checkout').then(() => count);
  });
  const kit = await setUpUnder('0.4', Cart);
  await kit.begin();
  for (const name of ['add', 'add', 'add', 'checkout', 'add']) await kit.workflows.send('W', 'r', name, true);
  expect([await kit.result(HOUR), (await kit.get())?.unreadEvents]).toEqual([3, 1]);
});

it.each([
  ['waits for an outage of minutes', 3 * MINUTE, Error, {}, 'completed'],
  ['is parked by a longer outage', HOUR, Error, {}, 'parked'],
  ['is undone after it with parkOnError: false', HOUR, Error, { parkOnError: false }, 'failed'],
  ['is undone by a rejection', 1, StepRejection, {}, 'failed'],
])('an order %s', async (_what, outage, Thrown, options, status) => {
  let [isUp, isRefunded] = [false, false];
  const Order = define(
    async (flow) => {
      await flow.step('charge', () => {}, { compensate: () => (isRefunded = true) });
      await flow.step('ship', () => isUp || Promise.reject(new Thrown('no courier')));
    },
    'W',
    options,
  );
  const kit = await setUpUnder('0.4', Order);
  await kit.begin();
  await kit.system.advance(outage);
  isUp = true;
  await kit.system.advance(HOUR);
  expect((await kit.get())?.status).toBe(status);
  await kit.settle(kit.workflows.retry('W', 'r'));
  expect([(await kit.get())?.status, isRefunded]).toEqual(status === 'failed' ? [status, true] : ['completed', false]);
});

it.each([
  ['TROUPE_RAFT_NO_LEADER', { attempts: 2 }, 2],
  ['TROUPE_SERVICE_MEMORY_FULL', { attempts: 2 }, 2],
  ['TROUPE_RAFT_NO_LEADER', {}, 6],
  ['TROUPE_ENTITY_STORE_UNAVAILABLE', { attempts: 2 }, 6],
] as const)('a step that gets %s five times, with the retries %j, runs %i times', async (code, retry, expected) => {
  let calls = 0;
  const action = () => ++calls > 5 || Promise.reject(new TroupeError(code, 'down'));
  const kit = await setUp(define((flow) => flow.step('read', action, { retry })));
  await kit.begin();
  await kit.result(MINUTE);
  expect(calls).toBe(expected);
});

it('gives different children to parents that share or reuse an id', async () => {
  const Child = define(async (flow) => flow.id, 'Child');
  const parents = ['A', 'B'].map((name) => define((flow) => flow.child('notify', Child, 0), name));
  const kit = await setUpUnder('0.4', Child, ...parents);
  const ids = new Set();
  for (const name of ['A', 'B', 'A']) {
    ids.add(await kit.settle(kit.workflows.run(name, 0, { id: 'r' })));
    await kit.workflows.delete(name, 'r');
  }
  expect([...ids]).toEqual(Array(3).fill(expect.stringMatching(/^r\/notify~/)));
});

it('rejects the request id of an event with another payload', async () => {
  const kit = await setUpUnder(
    '0.4',
    define((flow) => flow.sleep(HOUR)),
  );
  const send = (payload: string) => kit.settle(kit.workflows.send('W', 'r', 'e', payload, { requestId: 'id' }));
  await kit.begin();
  expect([await send('a'), await send('a'), await send('b')]).toMatchObject([
    undefined,
    undefined,
    { code: expect.stringContaining('CONFLICT') },
  ]);
});

it('keeps the start of the id of a parent in the ids of children that would be too long', async () => {
  const Tree: ReturnType<typeof define> = define(async (flow, depth: number) => {
    if (depth > 0) await Promise.all(['left', 'right'].map((name) => flow.child(name, Tree, depth - 1)));
  });
  const kit = await setUpUnder('0.4', Tree);
  const prefix = `customer-81/${'€'.repeat(160)}`;
  await kit.settle(kit.workflows.run('W', 2, { id: `${prefix}${'€'.repeat(6)}` }), 1_000);
  expect(await kit.workflows.list({ prefix, status: 'completed' })).toHaveLength(7);
});
