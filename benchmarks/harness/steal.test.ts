import { expect, test } from 'vitest';
import { watchSteal } from './steal.ts';

const stolenBetween = (...readings: string[]): number => watchSteal(() => readings.shift() as string)();

test('steal time is a fraction of all CPU time between two readings', () => {
  const before = 'cpu  100 0 50 800 10 0 5 35 7 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n';
  const after = 'cpu  140 0 60 820 10 0 10 60 30 0\ncpu0 2 2 2 2 2 2 2 2 2 2\n';
  expect(stolenBetween(before, after)).toBe(0.25);
});

test('steal time is 0 if no time has passed or the system does not report it', () => {
  expect(stolenBetween('cpu  1 2 3 4 5 6 7 8', 'cpu  1 2 3 4 5 6 7 8')).toBe(0);
  expect(stolenBetween('cpu  1 2 3 4', 'cpu  2 3 4 5')).toBe(0);
  expect(stolenBetween('', '')).toBe(0);
});
