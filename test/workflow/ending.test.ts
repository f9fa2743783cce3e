import { type AnyWorkflow, StepRejection } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { define, setUp, setUpUnder } from './fixtures/kit.ts';

const HOUR = 3_600_000;

it('logs a run that a bug fails under the stored rules of 0.3', async () => {
  const kit = await setUpUnder(
    '0.3',
    define(async (_flow, order) => order.items),
  );
  await kit.begin();
  expect(kit.logged('a run has failed')).toMatchObject([{ level: 'error', fields: { err: { name: 'TypeError' } } }]);
});

describe('an unread event that was sent with begin', () => {
  async function setUpDigest(rules: '0.3' | '0.4') {
    const mailed: string[] = [];
    const Digest = define(
      async (flow, input: string) => {
        const note = await flow.waitFor<string>('note', { timeout: 0 }).catch(() => 'nothing');
        await flow.sleep(HOUR);
        await flow.step('mail', () => mailed.push(`${input}: ${note.trim()}`));
        if (note === 'bad') throw new StepRejection('bad note');
        return note;
      },
      'W',
      { concurrency: 1 },
    );
    const kit = await setUpUnder(rules, Digest);
    const send = (note: string, name = 'note') =>
      kit.settle(kit.workflows.send('W', 'r', name, note, { begin: { input: note[0] }, requestId: note.trim() }));
    return { kit, mailed, send };
  }

  it('starts the next run with its input, once, after a completion or a failure', async () => {
    const { kit, mailed, send } = await setUpDigest('0.4');
    for (const note of ['one', 'bad', 'two']) await send(note);
    expect(await kit.result(HOUR)).toBe('one');
    await kit.restart();
    await send('bad');
    await kit.system.advance(9 * HOUR);
    expect(mailed).toEqual(['o: one', 'b: bad', 't: two']);
    expect(await kit.get()).toMatchObject({ status: 'completed', output: 'two', error: undefined });
  });

  it('is carried over with others that exceed one save', async () => {
    const { kit, mailed, send } = await setUpDigest('0.4');
    for (const note of 'abcdefgh') await send(note.padEnd(250_000));
    await kit.system.advance(9 * HOUR);
    expect(mailed).toEqual([...'abcdefgh'].map((note) => `${note}: ${note}`));
  });

  it('starts only one run if the function never reads it', async () => {
    const { kit, mailed, send } = await setUpDigest('0.4');
    for (const note of ['a', 'b']) await send(note, 'misspelt');
    await kit.system.advance(9 * HOUR);
    expect([mailed, kit.logged('without reading some').length]).toEqual([['a: nothing', 'b: nothing'], 2]);
  });

  it.each([
    ['0.3', 'completed'],
    ['0.4', 'cancelled'],
    ['0.4', 'terminated'],
  ] as const)('is only reported under %s if the run is %s', async (rules, status) => {
    const { kit, send } = await setUpDigest(rules);
    for (const note of ['one', 'two']) await send(note);
    await kit.restart();
    if (status === 'cancelled') await kit.workflows.cancel('W', 'r');
    if (status === 'terminated') await kit.workflows.terminate('W', 'r');
    await kit.system.advance(9 * HOUR);
    expect(await kit.get()).toMatchObject({ status, unreadEvents: 1 });
  });
});

it('deletes only a run that has ended, and then accepts its id again', async () => {
  const kit = await setUp(define((flow, input) => flow.sleep(HOUR).then(() => input)));
  const remove = () => kit.settle(kit.workflows.delete('W', 'r'));
  await kit.begin('first');
  expect(await remove()).toMatchObject({ code: 'TROUPE_WORKFLOW_NOT_FINISHED' });
  await kit.result(HOUR);
  expect([await remove(), await remove(), await kit.workflows.list()]).toEqual([true, false, []]);
  await kit.begin('second');
  await kit.restart();
  expect(await kit.result(HOUR)).toBe('second');
});

it('removes an ended run after a lowered retention has passed', async () => {
  const keptFor = (retention: number) => define(async () => {}, 'W', { retention });
  const kit = await setUp(keptFor(Infinity));
  await kit.begin();
  await kit.system.advance(2 * HOUR);
  await kit.restart(keptFor(3 * HOUR));
  await kit.system.advance(HOUR / 2);
  expect(await kit.get()).toBeDefined();
  await kit.system.advance(HOUR / 2 + 1_000);
  expect(await kit.get()).toBeUndefined();
});

it.each([
  [2, 1],
  [3, 0],
])('a chain of three runs with %i slots logs %i deadlocks', async (concurrency, count) => {
  const W: AnyWorkflow = define(async (flow, depth) => depth && flow.child('c', W, depth - 1), 'W', { concurrency });
  const kit = await setUp(W);
  await kit.begin(2);
  await kit.system.advance(HOUR);
  expect(kit.logged('every slot')).toHaveLength(count);
});

it('deletes a child only when its parent has fetched its large output', async () => {
  const Child = define((flow) => flow.sleep(HOUR).then(() => 'x'.repeat(300_000)), 'Child');
  const parent = (name: string) => define(async (flow) => `${await flow.child(name, Child, 0, { id: 'c' })}`.length);
  const kit = await setUp(parent('child'), Child);
  const remove = () => kit.settle(kit.workflows.delete('Child', 'c', { timeout: 500 }), 1_000);
  await kit.begin();
  // The changed code parks the parent, which then fetches nothing.
  await kit.restart(parent('renamed'), Child);
  await kit.settle(kit.workflows.send('W', 'r', 'wake'));
  await kit.system.advance(HOUR);
  expect([(await kit.get())?.status, (await kit.workflows.get('Child', 'c'))?.status]).toEqual(['parked', 'completed']);
  expect(await remove()).toMatchObject({ code: 'TROUPE_WORKFLOW_NOT_FINISHED' });
  await kit.restart(parent('child'), Child);
  const removing = remove();
  await kit.workflows.retry('W', 'r');
  expect([await removing, await kit.result()]).toEqual([true, 300_000]);
});
