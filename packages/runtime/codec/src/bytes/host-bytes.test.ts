import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { copyOfBytes, hostBytes, putBytes, strictUtf8, utf8Length } from './host-bytes.ts';

const text = fc.oneof(fc.string({ unit: 'binary', maxLength: 60 }), fc.string({ maxLength: 60 }));

test('bytes are copied to and from shared memory intact, at any length and offset', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 600 }), fc.nat(20), fc.nat(20), (bytes, before, at) => {
      const source = new Uint8Array([...new Uint8Array(before), ...bytes]).subarray(before);
      const shared = hostBytes(new Uint8Array(new SharedArrayBuffer(700)).fill(7));
      putBytes(shared, source, at);
      expect([...shared.subarray(0, at)].every((byte) => byte === 7)).toBe(true);
      expect(shared[at + bytes.length]).toBe(7);
      const copy = copyOfBytes(shared, at, at + bytes.length);
      expect(copy.byteLength).toBe(bytes.length);
      expect(new Uint8Array(copy)).toEqual(bytes);
    }),
  );
});

test('utf8Length equals the encoded length', async () => {
  await fc.assert(
    fc.property(text, (value) => {
      expect(utf8Length(value)).toBe(new TextEncoder().encode(value).length);
    }),
  );
});

test('strict decoding keeps a byte order mark and throws on invalid UTF-8', () => {
  const bytes = new Uint8Array([0xef, 0xbb, 0xbf, 0x41, 0xff]);
  expect(strictUtf8(bytes, 0, 4)).toBe('\ufeffA');
  expect(() => strictUtf8(bytes, 0, 5)).toThrow(TypeError);
});
