import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, it } from 'vitest';
import { runRemaining } from './checkpoint.ts';
import type { Step, Tally } from './step.ts';

it('resumes with the steps that failed, were skipped or did not finish, and counts the earlier results', async () => {
  const path = join(testDirectory(), 'new', 'passed.json');
  const first: Record<string, Tally> = {
    passes: { passed: 7, failures: [] },
    fails: { passed: 3, failures: [{ what: 'a test', why: 'it is wrong' }] },
    skipped: { passed: 0, failures: [], skipped: ['skipped'] },
  };
  const steps = [...Object.keys(first), 'interrupted'].map((name) => ({ name }) as Step);
  const interrupted = runRemaining(steps, path, async ({ name }) => first[name] ?? Promise.reject(new Error('stop')));
  await expect(interrupted).rejects.toThrow('stop');
  const tallies = await runRemaining(steps, path, async () => ({ passed: 1, failures: [] }));
  expect([...tallies.values()].map(({ passed }) => passed)).toEqual([7, 1, 1, 1]);
});
