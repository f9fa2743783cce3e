import { expect, it } from 'vitest';
import { FencingGuard } from './guard.ts';

it('accepts equal and higher tokens for each key, and rejects lower ones', () => {
  const highest = new Map<string, number>();
  const accepted = [5, 5, 4, 7, 5].map((token) => new FencingGuard(highest).accepts({ key: 'a', token }));
  expect(accepted).toEqual([true, true, false, true, false]);
  const guard = new FencingGuard(highest);
  guard.check({ key: 'b', token: 1 });
  expect(() => guard.check({ key: 'a', token: 6 })).toThrow(
    expect.objectContaining({ code: 'TROUPE_LOCK_STALE_TOKEN', data: { key: 'a', token: 6, highest: 7 } }),
  );
});

it.each([Number.NaN, undefined, '9', 0, 1.5])('rejects the malformed token %s and does not record it', (token) => {
  const guard = new FencingGuard();
  expect(() => guard.accepts({ key: 'a', token: token as number })).toThrow(/positive integer/);
  expect(guard.highest.size).toBe(0);
});
