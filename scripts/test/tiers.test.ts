import { expect, it } from 'vitest';
import { checkTiers, listTests, splitTests } from './tiers.ts';

const SERVICES = 'test/services/threads.test.ts';

it('moves slow files out of npm test, but keeps every core package and the services', () => {
  const times = { 'packages/a/src/slow': 9, 'test/a/fastest': 5, 'test/services/quick': 1, [SERVICES]: 60 };
  const files = [...Object.keys(times), 'test/services/new', 'test/services/not-run'];
  const before = ['test/services/quick', 'test/services/not-run', 'test/services/deleted'];
  expect(splitTests(files, before, times, 3)).toEqual(['packages/a/src/slow', 'test/services/not-run']);
});

it('keeps no slow file for an experimental package', () => {
  const times = { 'test/queue/only': 2, 'test/raft/only': 2 };
  expect(splitTests(Object.keys(times), [], times, 1)).toEqual(['test/queue/only']);
});

it('reports a stale entry, and a list that leaves out a package or the services', () => {
  const files = listTests('quick', 'integration');
  const problems = (list: string[]): string[] => checkTiers(files, list).map(({ problem }) => problem);
  expect(problems([])).toEqual([]);
  expect(problems(['test/a/gone.test.ts'])).toEqual([expect.stringContaining('lists test/a/gone.test.ts')]);
  expect(problems(files.filter((path) => path.includes('/quorum/')))).toEqual(['leaves npm test without quorum']);
  expect(problems([SERVICES])).toEqual([`leaves npm test without ${SERVICES}`]);
});
