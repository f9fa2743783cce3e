/** Continue-as-new, progress, heartbeats, and runs that are wide or large. */
import { Readable } from 'node:stream';
import type { Flow, StepAttempt } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { define, never, setUp, setUpUnder } from './fixtures/kit.ts';

const HOUR = 3_600_000;
const MIB = 2 ** 20;

describe('continue-as-new', () => {
  it('carries megabytes of events in order, renews keys and child ids, and deletes the old history', async () => {
    const keys = new Set<string>();
    const Child = define(async (flow) => flow.id, 'Child');
    const W = define(async (flow, seen: string[]) => {
      await flow.sleep(HOUR);
      await flow.step('s', ({ key, uniqueKey }) => void keys.add(key).add(uniqueKey));
      seen.push(String(await flow.child('c', Child, 0)));
      for (let count = 0; count < 4; count++) seen.push((await flow.waitFor<string>('e')).trim());
      void flow.waitFor('e');
      return seen.length < 15 ? flow.continueAsNew(seen) : seen.join(' ');
    });
    const kit = await setUp(W, Child);
    await kit.begin([]);
    const send = (number: number) =>
      kit.workflows.send('W', 'r', 'e', `${number}`.padEnd(250_000), { requestId: `${number}` });
    for (let number = 0; number < 11; number++) await send(number);
    await kit.system.advance(1.5 * HOUR);
    await kit.restart();
    for (const number of [10, 11]) await send(number);
    expect(await kit.result(2 * HOUR)).toMatch(/^r\/c\S+ 0 1 2 3 r\/c\S+ 4 5 6 7 r\/c\S+ 8 9 10 11$/);
    expect([keys.size, (await kit.get())?.generation, await kit.begin([])]).toEqual([6, 2, 'r']);
    expect((await kit.workflows.history('W', 'r')).filter(({ kind }) => kind === 'step')).toHaveLength(1);
    const items = await kit.store.listItems?.({ type: 'workflow:W', key: 'r', limit: 1, bytes: MIB });
    expect(items?.[0]?.[0]).toBe('g000000000002/00000000');
  });

  it('keeps events from a listener of the old generation, while a detached child begins', async () => {
    const Child = define(async () => {}, 'Child');
    const W = define(async (flow, generation: number) => {
      if (generation === 0) return flow.sleep(HOUR).then(() => flow.continueAsNew(1));
      if (generation === 2) return flow.waitFor('e', { timeout: HOUR });
      void flow.waitFor('e').then(() => {});
      void flow.begin('c', Child, 0);
      return flow.continueAsNew(2);
    });
    const kit = await setUp(W, Child);
    await kit.begin(0);
    await kit.workflows.send('W', 'r', 'e', 'kept');
    expect(await kit.result(3 * HOUR)).toBe('kept');
  });

  it('ignores a child of the previous generation, with the ids of 0.3', async () => {
    const Child = define((flow) => flow.sleep(HOUR).then(() => flow.id), 'Child');
    const W = define(async (flow, isFirst) => {
      const child = flow.child('c', Child, 0);
      return isFirst ? flow.sleep(1).then(() => flow.continueAsNew(false)) : child;
    });
    const kit = await setUpUnder('0.3', W, Child);
    await kit.begin(true);
    expect([await kit.result(2 * HOUR), (await kit.workflows.get(Child, 'r/c'))?.status]).toEqual([
      'r#1/c',
      'cancelled',
    ]);
  });
});

it('keeps a run with a long history in the cache while it sleeps', async () => {
  let calls = 0;
  const kit = await setUp(
    define(async (flow) => {
      calls++;
      for (let at = 0; at < 20; at++) await flow.step(`${at}`, () => {});
      for (let at = 0; at < 5; at++) await flow.sleep(HOUR);
    }),
  );
  await kit.begin();
  await kit.system.advance(6 * HOUR);
  expect([calls, (await kit.get())?.status]).toEqual([1, 'completed']);
});

it('lets callers follow the progress', async () => {
  const kit = await setUp(
    define(async (flow) => {
      for (const percent of [0, 0, 50]) {
        flow.setProgress({ percent });
        await flow.sleep(2_000);
      }
      return 'done';
    }),
  );
  await kit.begin();
  await kit.restart();
  const watch = (id: string, options = {}) => Readable.from(kit.workflows.watch('W', id, options)).toArray();
  expect(await kit.settle(watch('other'))).toMatchObject({ code: 'TROUPE_WORKFLOW_NOT_FOUND' });
  expect(await kit.settle(watch('r', { timeout: 5 }))).toMatchObject({ kind: 'timeout' });
  expect(await kit.settle(watch('r'), 7_000)).toMatchObject([
    { progress: { percent: 0 } },
    { progress: { percent: 50 } },
    { status: 'completed', output: 'done' },
  ]);
});

it('resumes a step at its checkpoint after a restart, a missing heartbeat and an error', async () => {
  const starts: unknown[] = [];
  const action = async ({ checkpoint, heartbeat, attempt, ctx }: StepAttempt) => {
    starts.push([attempt, checkpoint]);
    for (let count = 0; count < 10; count++) await ctx.sleep(4_000).then(() => heartbeat());
    for (const value of ['superseded', starts.length]) void heartbeat(value);
    if (attempt === 3) return heartbeat('x'.repeat(70_000));
    return attempt === 1 ? never() : Promise.reject(new Error('no'));
  };
  const kit = await setUp(
    define((flow) => flow.step('s', action, { heartbeatTimeout: 5_000, retry: { attempts: 3 } })),
  );
  await kit.begin();
  await kit.system.advance(41_000);
  await kit.restart();
  expect(await kit.result(130_000)).toMatchObject({ cause: { code: 'TROUPE_WORKFLOW_TOO_LARGE' } });
  expect(starts).toEqual([
    [1, undefined],
    [1, 1],
    [2, 2],
    [3, 3],
  ]);
});

describe('a wide or large run', { timeout: 60_000 }, () => {
  it('runs 5,000 steps with long names across a restart', async () => {
    const step = (flow: Flow, at: number) =>
      flow.step(`${at}`.padEnd(100, '語'), ({ ctx }) => ctx.sleep(100).then(() => at));
    const kit = await setUp(define((flow) => Promise.all(Array.from({ length: 5_000 }, (_, at) => step(flow, at)))));
    await kit.begin();
    await kit.system.advance(500);
    await kit.restart();
    expect([await kit.begin(), await kit.result(3_000)]).toEqual(['r', [...Array(5_000).keys()]]);
  });

  it('compensates only the steps that began', async () => {
    let undone = 0;
    const step = (flow: Flow, at: number) => flow.step(`${at}`, never, { compensate: () => undone++ });
    const kit = await setUp(define((flow) => Promise.all(Array.from({ length: 1_100 }, (_, at) => step(flow, at)))));
    await kit.begin();
    await kit.workflows.cancel('W', 'r');
    expect([await kit.result(30_000), undone]).toMatchObject([{ code: 'TROUPE_WORKFLOW_CANCELLED' }, 256]);
  });

  it('stores results and outputs of 4 MiB, also those of children', async () => {
    const large = (text: string) => text.padStart(4 * MIB);
    const Child = define((flow, text: string) => flow.step('s', () => large(text)), 'Child');
    const W = define(async (flow) => {
      const parts = await Promise.all([
        flow.step('a', () => large('a')),
        flow.child('b', Child, 'b'),
        flow.child('c', Child, 'c'),
      ]);
      await flow.sleep(HOUR);
      return large(parts.map((part) => String(part).slice(4 * MIB - 1)).join(''));
    });
    const kit = await setUp(W, Child);
    await kit.begin();
    await kit.restart();
    const outputs = [
      await kit.result(2 * HOUR),
      (await kit.get())?.output,
      (await kit.workflows.history('W', 'r'))[1]?.value,
    ];
    expect(outputs.map((output) => String(output).slice(4 * MIB - 3))).toEqual(['abc', 'abc', '  a']);
  });
});
