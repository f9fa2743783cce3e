import { expect, it } from 'vitest';
import { progressLine } from './progress-line.ts';

it.each([
  [0, 0, '[------------------------------]   0% · 0 of 0 files'],
  [26_400, 85_040, '[#########---------------------]  31% · 26,400 of 85,040 files'],
  [5, 5, '[##############################] 100% · 5 of 5 files'],
  // The count can exceed the total if files were added meanwhile.
  [6, 5, '[##############################] 100% · 6 of 5 files'],
])('shows %d of %d as a bar, a share and numbers', (done, of, line) => {
  expect(progressLine('reading', done, of, 'files')).toBe(`reading ${line}`);
});
