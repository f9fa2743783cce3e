import { expect, it } from 'vitest';
import { compared, worseFigures } from './compare.ts';
import type { Result } from './result.ts';

const resultOf = (operationsPerSecond: number, latencyP99Microseconds: number) =>
  ({ benchmark: 'adds', operationsPerSecond, latencyP99Microseconds, spread: null }) as Result;

it('calls a figure worse only if it was worse in every measurement', () => {
  const baselines = [resultOf(100, 100)];
  const first = compared(resultOf(70, 100), baselines);
  const second = compared(resultOf(70, 200), baselines, first);
  const third = compared(resultOf(100, 200), baselines, second);
  expect([first, second, third].map(worseFigures)).toEqual([['operationsPerSecond'], ['operationsPerSecond'], []]);
});
