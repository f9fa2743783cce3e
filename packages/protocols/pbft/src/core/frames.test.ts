import { expect, it } from 'vitest';
import { equalBytes } from './frames.ts';

it.each([1, 7, 511, 512, 1_027])('equalBytes finds a difference at every position of %i bytes', (length) => {
  const one = Uint8Array.from({ length }, (_, at) => at * 7);
  const other = new Uint8Array(length + 3).subarray(3);
  other.set(one);
  expect(equalBytes(one, other)).toBe(true);
  expect(equalBytes(one, other.subarray(0, -1))).toBe(false);
  for (const [at, byte] of one.entries()) {
    other[at] = byte ^ 0x80;
    expect(equalBytes(one, other)).toBe(false);
    other[at] = byte;
  }
});
