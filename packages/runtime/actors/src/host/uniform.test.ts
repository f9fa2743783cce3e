import { expect, it } from 'vitest';
import { uniform } from './uniform.ts';

it('redraws a word that would bias the result towards small numbers', () => {
  const words = [2 ** 32 - 1, 2 ** 32 - 2, 5];
  // 2^32 is one more than a multiple of 3, so the largest word is rejected.
  const choose = uniform(() => words.shift() as number);
  expect([choose('a', 3), choose('a', 3), words]).toEqual([2, 2, []]);
});

it('accepts every word if n divides 2^32, and rejects an invalid n', () => {
  const choose = uniform(() => 2 ** 32 - 1);
  expect([choose('a', 1), choose('a', 2 ** 16), choose('a', 2 ** 32)]).toEqual([0, 2 ** 16 - 1, 2 ** 32 - 1]);
  for (const n of [0, -1, 1.5, Number.NaN, 2 ** 32 + 1]) expect(() => choose('a', n)).toThrow(RangeError);
});
