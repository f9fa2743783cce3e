import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { decimalLength } from './decimal-length.ts';
import { plainSize } from './plain-data.ts';

const expectExact = (value: bigint): void => {
  expect(decimalLength(value)).toBe(value.toString().length);
};

it('equals the length of the decimal text, also around each power of ten', async () => {
  for (let power = 0n; power <= 400n; power++)
    for (const beside of [-1n, 0n, 1n]) for (const sign of [1n, -1n]) expectExact(sign * (10n ** power + beside));
  for (const beside of [-1n, 0n, 1n]) expectExact(10n ** 50_000n + beside);
  await fc.assert(fc.property(fc.bigInt({ min: -(2n ** 4_000n), max: 2n ** 4_000n }), expectExact));
});

it('does not block a member for an election timeout on a very large number', () => {
  const large = 1n << 8_000_000n;
  // Measures CPU time, because wall-clock time also passes while this thread is descheduled.
  const before = process.threadCpuUsage();
  expect(plainSize(large)).toBe(2_408_248);
  const { user, system } = process.threadCpuUsage(before);
  expect((user + system) / 1_000).toBeLessThan(150);
});
