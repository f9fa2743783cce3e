import { RandomChooser, runProcesses } from 'troupe/sim';
import { expect, test } from 'vitest';
import { bugs } from './simulation.ts';

test.each(bugs)('finds the bug $id within 100 seeds', { tags: 'full' }, async ({ inject }) => {
  let violation: unknown;
  for (let seed = 0; seed < 100 && violation === undefined; seed++)
    ({ violation } = await runProcesses(inject(), new RandomChooser(seed)));
  expect(violation).toBeDefined();
});
