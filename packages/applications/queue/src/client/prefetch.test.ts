import { expect, it } from 'vitest';
import { Prefetch } from './prefetch.ts';

it.each([
  ['doubles a full reply whose handlers were quick', 8, 8, 1, 16],
  ['stops at four times the concurrency', 8, 32, 1, 32],
  ['fetches no more after a reply that was not full', 8, 7, 1, 8],
  ['fetches no more after slow handlers', 8, 32, 11, 8],
  ['keeps a low concurrency', 1, 1, 0, 1],
])('%s', (_name, concurrency, count, handlingTime, expected) => {
  const prefetch = new Prefetch(concurrency);
  prefetch.onReply(count, 0, 5);
  expect(prefetch.wanted(5 + handlingTime)).toBe(expected);
});
