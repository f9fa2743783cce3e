import { expect, it } from 'vitest';
import { checkBudgets } from './budgets.ts';
import type { Step } from './step.ts';

const step = (name: string, timedFiles?: string[]): Step => ({
  name,
  command: ['node'],
  timeoutSeconds: 1,
  ...(timedFiles && { timedFiles }),
});
const steps = [step('tests', ['a', 'b']), step('pack'), step('experimental: tests', ['c'])];
const times = { experimental: '', steps: { pack: 10 }, files: { a: [1, 2], b: [3, 4], c: [50, 20] } } as const;
const budgets = { quick: 4, core: 16, experimental: 20 };
const problemsOf = (...args: Parameters<typeof checkBudgets>) => checkBudgets(...args).map(({ problem }) => problem);

it('checks the elapsed time of npm test, and the CPU time of each lane', () => {
  expect(problemsOf(steps, times, ['a', 'b'], budgets)).toEqual([]);
  expect(problemsOf(steps, times, ['a', 'b'], { quick: 3, core: 15, experimental: 19 })).toEqual([
    expect.stringMatching(/^gives npm test 4 s, and its budget is 3 s.* b \(3 s\), a \(1 s\)$/),
    expect.stringMatching(/^gives the core lane of CI 16 s, and its budget is 15 s.* are pack \(10 s\)/),
    expect.stringMatching(/^gives the experimental lane of CI 20 s, and its budget is 19 s/),
  ]);
});

it('lets no new file or step escape the budgets', () => {
  expect(problemsOf([...steps, step('more tests', ['d']), step('example: new')], times, [], budgets)).toEqual([
    'has no time for d: run npm run test:record',
    "has no time for example: new: run .ci/run --record 'example: new'",
  ]);
});
