import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, it } from 'vitest';
import { Checkpoint } from './checkpoint.ts';
import type { Step, Tally } from './step.ts';

const pass = async () => ({ passed: 1, failures: [] });

it('resumes with the steps that failed, were skipped or did not finish, and counts the earlier results', async () => {
  const folder = join(testDirectory(), 'new');
  const first: Record<string, Tally> = {
    passes: { passed: 7, failures: [] },
    fails: { passed: 3, failures: [{ what: 'a test', why: 'it is wrong' }] },
    skipped: { passed: 0, failures: [], skipped: ['skipped'] },
  };
  const steps = [...Object.keys(first), 'interrupted'].map((name) => ({ name }) as Step);
  const runAll = (run: (step: Step) => Promise<Tally>) =>
    steps.map((step) => new Checkpoint(folder, []).resume(step, run));
  await Promise.allSettled(runAll(async ({ name }) => first[name] ?? Promise.reject(new Error('stop'))));
  expect((await Promise.all(runAll(pass))).map(({ passed }) => passed)).toEqual([7, 1, 1, 1]);
});

it.each([
  ['main.ts', ['types', 'a', 'seeds']],
  ['a.fixture.ts', ['types', 'a', 'seeds']],
  ['a.test.ts', ['types', 'a']],
  ['b.test.ts', ['types']],
])('after a change to %s, repeats %j', async (changed, repeated) => {
  const folder = testDirectory();
  const paths = ['main.ts', 'a.fixture.ts', 'a.test.ts', 'b.test.ts'];
  const open = (edited?: string) =>
    new Checkpoint(
      folder,
      paths.map((path) => ({ path, text: path === edited ? 'new' : 'old' })),
    );
  const steps = [{ name: 'types' }, { name: 'a', tests: ['a.test.ts'] }, { name: 'seeds', tests: [] }].map(
    (step): Step => ({ ...step, command: ['node'], timeoutSeconds: 1 }),
  );
  for (const step of steps) await open().resume(step, pass);
  expect(steps.filter((step) => !open(changed).hasPassed(step)).map(({ name }) => name)).toEqual(repeated);
});
