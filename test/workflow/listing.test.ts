/** Listing runs by prefix and status, and closing the service. */
import { testSystem } from 'troupe/testkit';
import { start } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { define, never, setUp } from './fixtures/kit.ts';

it('pages through the runs with a prefix, with and without a status', async () => {
  const { workflows, system } = await setUp(define(async (flow, waits: boolean) => waits && flow.waitFor('x')));
  for (const id of ['an', 'ann', 'ann/1', 'ann/2', 'ann/3', 'bob']) await workflows.begin('W', id !== 'ann/2', { id });
  await system.advance(10);
  const ids = async (options: Parameters<typeof workflows.list>[0]) =>
    (await workflows.list({ prefix: 'ann', ...options })).map(({ id }) => id);
  for (const _indexed of [false, true]) {
    expect(await ids({ limit: 2 })).toEqual(['ann', 'ann/1']);
    expect(await ids({ after: { workflow: 'W', id: 'ann/1' } })).toEqual(['ann/2', 'ann/3']);
    expect(await ids({ status: 'waiting', after: { workflow: 'W', id: 'a' } })).toEqual(['ann', 'ann/1', 'ann/3']);
    await system.advance(10);
  }
  await expect(ids({ prefix: 1 as never })).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
});

it.each([0, 1, 2, 3, 5, 8, 13, 50])('closes without the clock, %i turns after a call began', async (turns) => {
  await using system = testSystem();
  const W = define((flow) => flow.step('a', () => 1).then(() => flow.step('b', never)));
  const workflows = await start(system, { workflows: [W], storage: 'memory' });
  const call = workflows.run(W, undefined, { id: 'r' }).catch((error: { code: string }) => error.code);
  for (let turn = 0; turn < turns; turn++) await (turns > 13 ? new Promise(setImmediate) : workflows.list());
  await workflows.close();
  expect(await call).toMatch(/^TROUPE_/);
});
