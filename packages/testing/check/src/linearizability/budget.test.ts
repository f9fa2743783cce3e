import { expect, test } from 'vitest';
import { Meter } from './budget.ts';

test('a one-second budget ends within two seconds when each configuration takes 30 ms', () => {
  let now = 0;
  const meter = new Meter({ milliseconds: 1_000, now: () => now });
  while (meter.spend(1) === undefined) now += 30;
  expect(now).toBeLessThan(2_000);
});
