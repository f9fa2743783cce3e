import { describe, expect, it } from 'vitest';
import { checkTestLayout, planRuns } from './test-layout.ts';

const PACKAGES = new Map(['codec', 'entity', 'lock', 'queue'].map((id) => [id, `packages/group/${id}`]));
const SHARED = [{ path: 'test/services/fixtures/subjects.ts', text: 'troupe/entity troupe/lock troupe/queue' }];
const plan = (...args: string[]) => planRuns(args, PACKAGES, SHARED);

it('reports only the tests that belong to no package or suite', () => {
  const accepted = [
    'packages/group/queue/src/a.test.ts',
    'test/queue/b/a.test.ts',
    'test/services/a.test.ts',
    'test/until.ts',
  ];
  const misplaced = ['packages/group/queue/test/a.test.ts', 'test/queues/a.long.test.ts', 'test/queue.test.ts'];
  const files = [...accepted, ...misplaced].map((path) => ({ path }));
  expect(checkTestLayout(files, PACKAGES).map(({ path }) => path)).toEqual(misplaced);
});

describe('npm test', () => {
  it('runs the folders of a package, and then the shared suites that use it, with the same options', () => {
    expect(plan('codec')).toEqual([['packages/group/codec/src/', 'test/codec/']]);
    expect(plan('--config=long.ts', 'queue', '--bail', '1')).toEqual([
      ['packages/group/queue/src/', 'test/queue/', '--passWithNoTests', '--config=long.ts', '--bail', '1'],
      ['test/services/', '--passWithNoTests', '-t', expect.any(String), '--config=long.ts', '--bail', '1'],
    ]);
  });

  it('selects the tests of a shared suite by name', () => {
    const pattern = new RegExp(plan('lock', 'entity')[1]?.at(-1) as string);
    const names = ['lock: starts', 'Locks expire', 'restores entities', 'raft: a clock jumps'];
    expect(names.filter((name) => pattern.test(name))).toEqual(names.slice(0, 3));
  });

  it("applies the caller's pattern to all of a package's folders", () => {
    expect(plan('queue', '-t', 'lock')).toEqual([
      ['packages/group/queue/src/', 'test/queue/', 'test/services/', '-t', 'lock'],
    ]);
  });

  it.each([[[]], [['test/queue', 'sigkill']], [['-t', 'queue']]])('passes %j to Vitest unchanged', (args) => {
    expect(plan(...args)).toEqual([args]);
  });
});
