import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { asciiOnly } from './join.ts';

test('escapes non-ASCII characters without changing the values of literals', () => {
  const code = asciiOnly('["a → b", `2 × 3…`, /^🎭$/u.test("🎭")] // ’');
  expect(Buffer.byteLength(code)).toBe(code.length);
  expect(runInNewContext(code)).toEqual(['a → b', '2 × 3…', true]);
});
