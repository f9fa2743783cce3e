/** Limits the time of `npm test` and of each lane of CI, so that a new slow test displaces an old one. */
import { listTests } from '../test/tiers.ts';
import { TIMES_PATH, type Times } from '../test/times.ts';
import type { Finding } from '../verify/finding.ts';
import { isExperimental } from './lanes.ts';
import type { Step } from './step.ts';

export interface Budgets {
  /** The sum of the elapsed seconds of the files of `npm test`, of which three run concurrently. */
  readonly quick: number;
  /** CPU seconds. */
  readonly core: number;
  readonly experimental: number;
}

/** To add a slow test, make another one faster or leave it to the release. Do not raise these. */
const BUDGETS: Budgets = { quick: 145, core: 3_900, experimental: 1_000 };

/** Reports each budget that the recorded times exceed, and each test file or step that has no recorded time. */
export function checkBudgets(
  steps: readonly Step[],
  times: Times,
  quick: readonly string[] = listTests('quick'),
  budgets: Budgets = BUDGETS,
): Finding[] {
  const problems: string[] = [];
  const costs = {
    quick: new Map<string, number>(),
    core: new Map<string, number>(),
    experimental: new Map<string, number>(),
  };
  for (const path of quick) costs.quick.set(path, times.files[path]?.[0] ?? 0);
  for (const step of steps)
    for (const name of step.timedFiles ?? [step.name]) {
      const seconds = step.timedFiles === undefined ? times.steps[name] : times.files[name]?.[1];
      const remedy = step.timedFiles === undefined ? `.ci/run --record '${name}'` : 'npm run test:record';
      if (seconds === undefined) problems.push(`has no time for ${name}: run ${remedy}`);
      costs[isExperimental(step) ? 'experimental' : 'core'].set(name, seconds ?? 0);
    }
  for (const budget of ['quick', 'core', 'experimental'] as const) {
    const slowestFirst = [...costs[budget]].sort(([, a], [, b]) => b - a);
    const total = Math.round(slowestFirst.reduce((sum, [, seconds]) => sum + seconds, 0));
    if (total <= budgets[budget]) continue;
    const slowest = slowestFirst.slice(0, 5).map(([name, seconds]) => `${name} (${seconds} s)`);
    const [what, remedy] =
      budget === 'quick'
        ? ['npm test', 'Move a file to the integration tests with npm run test:split']
        : [`the ${budget} lane of CI`, 'Make a test faster, or leave it to the release'];
    problems.push(
      `gives ${what} ${total} s, and its budget is ${budgets[budget]} s. ${remedy}. The slowest are ${slowest.join(', ')}`,
    );
  }
  return problems.map((problem) => ({ path: TIMES_PATH, problem }));
}
