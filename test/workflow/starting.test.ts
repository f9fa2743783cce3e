/** Send-with-start, detached children, concurrency limits and schedules. */
import type { Flow, WorkflowOptions } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { define, never, setUp } from './fixtures/kit.ts';

const HOUR = 3_600_000;

it('begins a run with an event, and keeps request ids apart by name and by run', async () => {
  const body = async (flow: Flow, input: unknown) => [input, await flow.waitFor('a'), await flow.waitFor('b')];
  const kit = await setUp(define(body, 'W', { retention: 1_000 }));
  for (const input of ['first', 'second']) {
    for (const name of ['a', 'a', 'b', 'b'])
      await kit.workflows.send('W', 'r', name, name, { requestId: 'x', begin: { input } });
    expect(await kit.result()).toEqual([input, 'a', 'b']);
    expect((await kit.workflows.history('W', 'r')).filter(({ kind }) => kind === 'event')).toHaveLength(2);
    await kit.system.advance(2_000);
  }
});

it('lets a detached child outlive its parent, even if it is not awaited', async () => {
  const Child = define((flow) => flow.sleep(HOUR).then(() => 'done'), 'Child');
  const W = define(async (flow) => {
    const id = await flow.begin('a', Child, 0);
    const conflict = await flow.begin('again', Child, 0, { id }).catch((error) => error.code);
    void flow.begin('b', Child, 0);
    return [id, conflict];
  });
  const kit = await setUp(W, Child);
  await kit.begin();
  expect(await kit.result(2 * HOUR)).toEqual([expect.stringMatching(/^r\/a/), 'TROUPE_WORKFLOW_ID_CONFLICT']);
  expect(await kit.workflows.list({ workflow: Child, status: 'completed' })).toHaveLength(2);
});

describe('a concurrency limit', () => {
  it('admits runs in order, per workflow and per key, across a restart and cancellations', async () => {
    const begun: string[] = [];
    const body = (flow: Flow) => flow.step('s', () => begun.push(flow.id)).then(() => flow.waitFor('end'));
    const kit = await setUp(define(body, 'W', { concurrency: { limit: 2, key: String } }));
    for (const id of ['a1', 'a2', 'b1', 'c1', 'c2', 'd1']) await kit.settle(kit.workflows.begin('W', id[0], { id }));
    expect(await kit.workflows.get('W', 'a2')).toMatchObject({ status: 'waiting', pending: [{ kind: 'slot' }] });
    await kit.restart();
    await kit.settle(kit.workflows.cancel('W', 'c1'));
    expect(begun.splice(0)).toEqual(['a1', 'b1']);
    await kit.settle(kit.workflows.terminate('W', 'a1'));
    expect(begun.splice(0)).toEqual(['d1']);
    for (const id of ['c2', 'b1']) await kit.settle(kit.workflows.send('W', id, 'end'));
    expect(begun).toEqual(['c2', 'a2']);
  });

  it('parks a run whose key is not a string', async () => {
    const kit = await setUp(define(never, 'W', { concurrency: { key: (input) => input as string } }));
    await kit.begin();
    expect(await kit.get()).toMatchObject({ status: 'parked', error: { code: 'TROUPE_OPTION_INVALID' } });
  });

  it.each([0, { limitPerKey: 2 }, { max: 1 }, 'one'])('rejects %j', (concurrency) => {
    expect(() => define(never, 'W', { concurrency } as WorkflowOptions)).toThrow(
      expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
    );
  });
});

describe('a schedule', () => {
  const cron = '0 * * * *';

  it.each([
    ['skip', ['0 completed', '3 waiting']],
    ['allow', ['0 completed', '1 waiting', '2 waiting', '3 waiting']],
    ['queue', ['0 completed', '2.5 waiting']],
    ['replace', ['0 cancelled', '1 cancelled', '2 cancelled', '3 waiting']],
  ] as const)('follows the overlap rule %s, although it is declared again', async (overlap, expected) => {
    const kit = await setUp(define((flow, hours: number) => flow.sleep(hours * HOUR)));
    const declare = () => kit.workflows.schedule('W', 'hourly', { cron, input: 2.5, overlap });
    await declare();
    const [schedule] = await kit.workflows.schedules('W');
    expect(schedule).toMatchObject({ name: 'hourly', cron, timeZone: 'UTC', input: 2.5, overlap });
    while ((await kit.workflows.list()).length === 0) await kit.system.advance(HOUR / 4);
    await kit.restart();
    await kit.settle(declare(), 3.1 * HOUR);
    const runs = await kit.workflows.list();
    expect(
      runs.map(
        ({ startedAt, status }) => `${Math.round((10 * (startedAt - Number(schedule?.nextAt))) / HOUR) / 10} ${status}`,
      ),
    ).toEqual(expected);
    expect(await kit.settle(kit.workflows.unschedule('W', 'hourly'), 5 * HOUR)).toBe(true);
    expect(await kit.workflows.list()).toHaveLength(runs.length);
  });

  it.each([
    [{ cron: 'often' }, 'TROUPE_OPTION_INVALID'],
    [{ cron, overlap: 'merge' as never }, 'TROUPE_OPTION_INVALID'],
    [{ cron, input: 'x'.repeat(9_000) }, 'TROUPE_WORKFLOW_TOO_LARGE'],
  ])('is rejected if it is invalid (%#)', async (schedule, code) => {
    const { workflows } = await setUp(define(never));
    await expect(workflows.schedule('W', 's', schedule)).rejects.toMatchObject({ code });
    expect(await workflows.schedules('W')).toEqual([]);
  });
});

it('starts more than one batch of waiting runs without a pause when their limit is raised', async () => {
  const started = new Set<string>();
  const limitedTo = (concurrency: number) =>
    define((flow) => flow.step('work', () => started.add(flow.id) && never()), 'W', { concurrency });
  const kit = await setUp(limitedTo(1));
  await kit.settle(Promise.all(Array.from({ length: 260 }, () => kit.workflows.begin('W', undefined))));
  await kit.restart(limitedTo(260));
  await kit.system.advance(1_100);
  expect(started.size).toBe(260);
});
