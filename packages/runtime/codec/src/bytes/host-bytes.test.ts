import fc from 'fast-check';
import { expect, test } from 'vitest';
import { copyOfBytes, hostBytes, putBytes, strictUtf8, utf8Length, withBufferMethods } from './host-bytes.ts';

const text = fc.oneof(fc.string({ unit: 'binary', maxLength: 60 }), fc.string({ maxLength: 60 }));

test('the fallback for hosts without Buffer reads and writes the same bytes as Buffer', () => {
  fc.assert(
    fc.property(text, fc.nat(7), fc.nat(200), (value, offset, room) => {
      const own = new Uint8Array(new SharedArrayBuffer(400));
      const other = new Uint8Array(new SharedArrayBuffer(400));
      const written = withBufferMethods(own).utf8Write(value, offset, room);
      expect(hostBytes(other).utf8Write(value, offset, room)).toBe(written);
      expect(own).toEqual(other);
      const end = offset + written;
      expect(withBufferMethods(own).utf8Slice(offset, end)).toBe(hostBytes(other).utf8Slice(offset, end));
      expect(withBufferMethods(own).latin1Slice(offset, end)).toBe(hostBytes(other).latin1Slice(offset, end));
    }),
  );
});

test('bytes are copied to and from shared memory intact, at any length and offset', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 600 }), fc.nat(20), fc.nat(20), (bytes, before, at) => {
      const source = new Uint8Array([...new Uint8Array(before), ...bytes]).subarray(before);
      for (const methods of [hostBytes, withBufferMethods]) {
        const shared = methods(new Uint8Array(new SharedArrayBuffer(700)).fill(7));
        putBytes(shared, source, at);
        expect([...shared.subarray(0, at)].every((byte) => byte === 7)).toBe(true);
        expect(shared[at + bytes.length]).toBe(7);
        const copy = copyOfBytes(shared, at, at + bytes.length);
        expect(copy.byteLength).toBe(bytes.length);
        expect(new Uint8Array(copy)).toEqual(bytes);
      }
    }),
  );
});

test('utf8Length equals the encoded length', () => {
  fc.assert(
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
