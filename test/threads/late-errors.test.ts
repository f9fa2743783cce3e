import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { leave, outlast, thread, throwInTimer } from './fixtures/late-errors.ts';
import { running } from './running.ts';

it.each(['exception', 'rejection'] as const)("a task's late %s is logged, and fails no other task", async (kind) => {
  await using run = await running({ compute: { threads: 1 } });
  const first = await run.system.compute(leave, kind);
  expect(await run.system.compute(outlast)).toBe(first);
  await until(() => run.log.length > 0);
  expect(run.log).toMatchObject([{ fields: { task: 'leave', err: { message: 'too late' } } }]);
  expect(await run.system.compute(thread)).toBeGreaterThan(first);
});

it('an uncaught exception fails the running task that caused it', async () => {
  await using run = await running({ compute: { threads: 1 } });
  await expect(run.system.compute(throwInTimer)).rejects.toMatchObject({
    code: 'TROUPE_COMPUTE_LOST',
    cause: { message: 'too late' },
  });
});
