import { expect, it } from 'vitest';
import { compare, type Result } from './compare.ts';
import { publicTests, shareOf } from './select.ts';

it('selects the tests that reach only entry points', () => {
  const sources = Object.entries({
    'packages/a/src/index.ts': "export * from './log.ts';",
    'packages/a/src/log.ts': '',
    'packages/a/src/index.test.ts': "import './index.ts';\nimport type { Log } from './log.ts';",
    'packages/a/src/log.test.ts': "import './log.ts';",
    'test/a/kit.ts': "import '@troupe/a/internal';",
    'test/a/private.test.ts': "import './kit.ts';",
    'test/a/public.test.ts': "import 'troupe/a';",
  }).map(([path, text]) => ({ path, text }));
  expect(publicTests(sources, new Set(['packages/a/src/index.ts']))).toEqual([
    'packages/a/src/index.test.ts',
    'test/a/public.test.ts',
  ]);
});

it('puts each file in one of N consecutive shares', () => {
  expect([7, 8, 9].flatMap((index) => shareOf([...'abcde'], `${index}/3`)).sort()).toEqual([...'abcde']);
  expect(() => shareOf([], '1/0')).toThrow('K/N');
});

it('reports unlisted failures, stale entries and files that did not run', () => {
  const tests: Result[] = [
    { name: 'listed', state: 'failed' },
    { name: 'broken', state: 'failed' },
    { name: 'fixed', state: 'passed' },
    { name: 'no server', state: 'skipped' },
  ];
  const reasons = {
    a: { listed: 'why', fixed: 'why', 'no server': 'why', typo: 'why' },
    unselected: { x: 'why' },
    gone: {},
  };
  expect(compare(['a', 'b', 'unselected'], new Map(Object.entries({ a: tests, b: [] })), reasons)).toEqual([
    'stale entry: gone',
    'unlisted failure: a: broken',
    'stale entry: a: fixed',
    'stale entry: a: typo',
    'did not finish: b',
  ]);
});
