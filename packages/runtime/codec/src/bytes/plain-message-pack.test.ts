import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import { describe, expect, it } from 'vitest';
import { isPlainMessagePack } from './plain-message-pack.ts';

const packr = new Packr({ useRecords: false, variableMapSize: true });

describe('isPlainMessagePack', () => {
  it('accepts what msgpackr writes for plain values, and rejects it with a byte missing or added', async () => {
    const many = Array.from({ length: 70_000 }, (_, index) => index - 35_000);
    const wide = [20, 70_000].map((size) => Object.fromEntries(many.slice(0, size).map((key) => [`k${key}`, key])));
    const sized = [200, 300, 70_000].flatMap((size) => ['x'.repeat(size), new Uint8Array(size), many.slice(0, size)]);
    const random = await fc.sample(fc.jsonValue({ maxDepth: 6 }), { numRuns: 500, seed: 1 });
    for (const value of [undefined, 2n ** 60n, -(2n ** 60n), 0.5, 2 ** 31, ...wide, ...sized, ...random]) {
      const bytes = packr.pack(value);
      expect(isPlainMessagePack(bytes)).toBe(true);
      expect(isPlainMessagePack(bytes.subarray(0, -1))).toBe(false);
      expect(isPlainMessagePack(Buffer.concat([bytes, Buffer.of(0)]))).toBe(false);
    }
  });

  it.each([
    ['a record definition', new Packr().pack([{ a: 1 }])],
    ['a timestamp', packr.pack({ at: new Date(1) })],
    ['a map longer than the input', Uint8Array.of(0xdf, 0xff, 0xff, 0xff, 0xff)],
    ['deep nesting', Uint8Array.from([...Array(100_000).fill(0x91), 0])],
    ['the unused type', Uint8Array.of(0xc1)],
  ])('rejects %s', (_what, bytes) => {
    expect(isPlainMessagePack(bytes)).toBe(false);
  });
});
