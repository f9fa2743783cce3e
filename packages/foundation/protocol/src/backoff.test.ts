import { expect, it } from 'vitest';
import { isTransient, nextPause, pauseAfter } from './backoff.ts';
import { TroupeError } from './error.ts';

it.each([
  [{ min: 10, max: 50 }, [10, 20, 40, 50, 50]],
  [{ min: 1, max: 30, factor: 3 }, [1, 3, 9, 27, 30]],
  [{ min: 0, max: 50 }, [0, 0]],
])('computes the same pauses for %o from a count and from the last pause', (range, pauses) => {
  expect(pauses.map((_, index) => pauseAfter(range, index))).toEqual(pauses);
  expect(pauses.map((_, index) => nextPause(range, pauses[index - 1] ?? 0))).toEqual(pauses);
  expect(pauseAfter(range, 5_000)).toBe(pauses.at(-1));
});

it("counts only Troupe's own errors of a temporary kind as transient", () => {
  const codes = ['TROUPE_NODE_DOWN', 'TROUPE_MAILBOX_FULL', 'TROUPE_OPTION_INVALID'] as const;
  expect(codes.map((code) => isTransient(new TroupeError(code, 'failed')))).toEqual([true, true, false]);
  expect(isTransient(Object.assign(new Error('failed'), { kind: 'timeout' }))).toBe(false);
});
