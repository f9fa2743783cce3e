import { expect, it } from 'vitest';
import { compared } from './compare.ts';
import { byMetric, type Result } from './result.ts';
import { textReport } from './text-report.ts';

const RESULT: Result = {
  ...{ benchmark: 'adds', nodes: 1, concurrency: 1, payload: 0, rate: null, storage: 'memory' },
  ...{ seconds: 1, operations: 100, unsent: 0, rounds: 1, spread: null, ...byMetric(() => 100) },
  ...{ operation: undefined, defaults: '0.4', warnings: [], isChecked: true, problem: undefined },
};
const { defaults: _, ...WITHOUT_DEFAULTS } = RESULT;

it.each([
  [{ ...RESULT, defaults: '0.3' }, '0.3', ["The earlier result had defaults: '0.3', which may explain a change."]],
  [WITHOUT_DEFAULTS, null, ['The earlier report does not name its defaults, so they may differ.']],
  [RESULT, undefined, []],
] as const)('reports whether the earlier result had other defaults (%#)', (baseline, defaultsBefore, notes) => {
  const result = compared(RESULT, [baseline]);
  expect(result.comparison?.operationsPerSecond).toEqual({ before: 100, verdict: 'within the noise' });
  expect(result.defaultsBefore).toBe(defaultsBefore);
  const lines = textReport([result], 'a machine').split('\n');
  expect(lines.filter((line) => line.includes('defaults'))).toEqual(["Measured with defaults: '0.4'.", ...notes]);
});
