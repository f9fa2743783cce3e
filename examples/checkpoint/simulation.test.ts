/** Shows that the simulation can fail: it detects a count that ignores messages in flight. */
import { RandomChooser, runActors } from 'troupe/sim';
import { expect, test } from 'vitest';
import { bugs } from './simulation.ts';

test.each(bugs)('finds the bug $id within 20 seeds', async ({ inject }) => {
  let violation: string | undefined;
  for (let seed = 0; seed < 20 && violation === undefined; seed++) {
    const outcome = await runActors(inject(), new RandomChooser(seed));
    violation = outcome.violation?.property;
  }
  expect(violation).toBe('a checkpoint has all that there is, once');
});
