import { expect, it } from 'vitest';
import { newState, queueTime } from './format.ts';

it('continues the queue time from the last change when the clock is set back', () => {
  const state = { ...newState(), time: 5_000 };
  expect([6_000, 1_000, 1_250].map((wall) => queueTime(state, wall))).toEqual([6_000, 5_000, 5_250]);
});
