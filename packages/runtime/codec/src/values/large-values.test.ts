import { describe, expect, test } from 'vitest';
import { Decoder } from '../decode/decoder.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';
import { IN_PROCESS, PORTABLE } from '../testing/paths.fixture.ts';
import { move } from './marks.ts';

const ids = (count: number) => Array.from({ length: count }, (_, index) => `${index}`.padEnd(20 + (index % 30), 'é-'));
const around = (size: number) => [size - 1, size, size + 1];

describe.each([...IN_PROCESS, ...PORTABLE])('in %s', (_, send) => {
  test.each(['ab\0', 'aÿ', '演员', 'a\ud800', '\ufeff😀'])(
    'long strings of %j arrive equal at any alignment',
    (pattern) => {
      for (const length of [...around(256), 20_000, 300_000, 300]) {
        const text = ''.padEnd(length, pattern);
        expect(send([text, 1, text, text])).toEqual([text, 1, text, text]);
      }
    },
  );

  test.each(['', 'x'.repeat(255), 'x'.repeat(256), '演', 7, undefined])(
    'arrays of ids that end in %j arrive equal',
    (last) => {
      for (const count of [...around(31), 1_000]) {
        const [list, other] = [[...ids(count), last], {}];
        const received = send([list, other, list, other]);
        expect(received[0]).toEqual(list);
        expect([received[2] === received[0], received[3] === received[1]]).toEqual([true, true]);
      }
    },
  );

  test.each([1_024, ...around(30 * 1_024), 1 << 20])(
    'binaries of %i bytes arrive as copies in their own memory',
    (size) => {
      const [bytes, view] = [Buffer.alloc(size + 1, 'abc').subarray(1), new Int8Array(size).fill(3)];
      // The text overflows the first buffer, and the repeated objects restart the frame.
      const received = send({ bytes, view, text: 'x'.repeat(size), again: bytes, buffer: view.buffer });
      bytes.fill(0);
      expect(received.bytes.equals(Buffer.alloc(size, 'bca'))).toBe(true);
      expect([received.bytes.buffer.byteLength, view.length, received.view.at(-1)]).toEqual([size, size, 3]);
      expect([received.again === received.bytes, received.buffer === received.view.buffer]).toEqual([true, true]);
    },
  );

  test.each([...around(64), ...around(128)])(
    'an object with %i keys keeps their order, and errors name the key',
    (count) => {
      const value = Object.fromEntries(['__proto__', '7', ...ids(count - 2)].map((key) => [key, { key }]));
      expect(Object.entries(send(value))).toEqual(Object.entries(value));
      expect(Object.getPrototypeOf(send(value))).toBe(Object.prototype);
      expect(() => send({ ...value, bad: Symbol() })).toThrow(/value\.bad, got a symbol/);
    },
  );

  test.each([0, 23, 24, 25, 99])('row %i is still the same object when it is repeated after many others', (index) => {
    const rows = ids(100).map((id) => ({ id }));
    const received = send([...rows, rows[index]]);
    expect(received[100]).toBe(received[index]);
  });

  test('a property added to a Buffer is rejected after many plain Buffers', () => {
    for (let n = 0; n < 1_100; n++) send(Buffer.alloc(16));
    expect(() => send(Object.assign(Buffer.alloc(16), { x: 1 }))).toThrow(/added to a Buffer/);
  });
});

test('a large binary is attached once, beside a moved one, and counts towards the size limit', () => {
  const encoder = new Encoder({ inspector, maxBytes: 100_000 });
  const frame = encoder.encodeToPost([Buffer.alloc(40_000), move(new ArrayBuffer(8)), 'x'.repeat(20_000)], 'lent');
  expect(frame.length).toBeLessThan(21_000);
  expect(encoder.transfers.map(({ byteLength }) => byteLength)).toEqual([40_000, 8]);
  expect(() => encoder.encodeToPost([{ a: Buffer.alloc(60_000) }, { a: Buffer.alloc(60_000) }], 'lent')).toThrow(
    /more than 100000 bytes/,
  );
  expect([encoder.mark, encoder.transfers]).toEqual([0, []]);
});

test.each([['x'.repeat(300)], [ids(40)]])(
  'the forms for threads are neither written for the network nor read from it',
  (value) => {
    const encoder = new Encoder({ inspector });
    const receive = (frame: Uint8Array) => new Decoder({ untrusted: true }).decode(frame, 0, frame.length);
    expect(receive(encoder.encode(value))).toEqual(value);
    encoder.stayInProcess();
    expect(() => receive(encoder.encode(value))).toThrow(/unknown (extension|token)/);
  },
);
