import { expect, test } from 'vitest';
import { assertOption } from './assert.ts';
import { TroupeError } from './error.ts';
import { preview } from './preview.ts';

test('preview shows a small value in full', () => {
  expect(preview({ a: [1, 'b', null, undefined], n: 2n, f() {} })).toBe(
    '{"a":[1,"b",null,undefined],"n":2n,"f":a function}',
  );
});

test('an option error is short for a value of any size or depth', () => {
  let deep: unknown = 1;
  let doubling: unknown = [];
  for (let level = 0; level < 50_000; level++) [deep, doubling] = [{ deep }, [doubling, doubling]];
  const long = 'x'.repeat(100_000);
  const message = expect.stringMatching(/^Expected a number, got .{5,240}$/);
  for (const value of [deep, doubling, long, { [long]: 1 }, new Array(4e9), new Uint8Array(1e6), 1n << 1_000_000n])
    expect(() => assertOption(false, 'a number', value)).toThrow(expect.objectContaining({ message }));
});

test('a TroupeError keeps only the ends of an oversized message', () => {
  const { message } = new TroupeError('TROUPE_INVARIANT', `There is no node '${'x'.repeat(100_000)}'. Use n1.`);
  expect(message).toMatch(/^There is no node 'x{182}… \(99628 more characters\) …x{190}'\. Use n1\.$/);
});
