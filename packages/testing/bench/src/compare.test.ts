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

it('does not let one unusual round hide a large difference, except in the tail latencies', () => {
  const spread = { operationsPerSecond: [50, 150], latencyP99Microseconds: [50, 150] };
  const baselines = [{ ...resultOf(100, 100), spread } as unknown as Result];
  expect(worseFigures(compared(resultOf(90, 130), baselines))).toEqual([]);
  expect(worseFigures(compared(resultOf(77, 130), baselines))).toEqual(['operationsPerSecond']);
});
