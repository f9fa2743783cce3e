/** Work that a finished task has left running does not cost other tasks their results. */
import { expect, it } from 'vitest';
import { echo } from './fixtures/leftover-exit.ts';
import { running, settled } from './running.ts';

it('delivers the result of every synchronous task if work that another has left ends the thread', async () => {
  await using run = await running({ nodes: 'inline', compute: { threads: 1 } });
  const numbers = Array.from({ length: 450 }, (_, index) => index);
  const submit = (input: number | 'pause' | 'exit later') => settled(run.system.compute(echo, input));
  for (let round = 0; round < 2; round++) {
    await Promise.all([...numbers, ...numbers].map(submit));
    // During the pause the queue fills, so the thread has a next task at all times.
    const inputs = ['pause', ...numbers, 'exit later', ...numbers] as const;
    expect(await Promise.all(inputs.map(submit))).toEqual(inputs);
  }
});
