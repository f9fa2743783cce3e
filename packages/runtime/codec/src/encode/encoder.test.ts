import { isTroupeError } from '@troupe/protocol';
import { difference } from '@troupe/test/difference';
import { Unpackr } from 'msgpackr';
import { describe, expect, test } from 'vitest';
import { SHAPES_MAX } from '../bytes/wire.ts';
import { Decoder } from '../decode/decoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';
import { move, share } from '../values/marks.ts';
import { DEPTH_MAX } from '../values/rules.ts';
import { Encoder } from './encoder.ts';
import { USES_BEFORE_CODE } from './shape-code.ts';

const small = (n: number) => ({ type: 'inc', id: 7, n });
const record = (shape: number, n: number) => ({ [`key${shape}`]: n, n: { [`inner${shape}`]: [n, 'é'] } });
const refused = { code: 'TROUPE_VALUE_REFUSED' };

test('a reference can be nested as deeply as any other leaf', () => {
  const ref = new (class Ref {})();
  const references = { is: (value: object) => value === ref, encode: () => [1, [2, ['a']]], decode: () => ref };
  let value: unknown = ref;
  for (let level = 0; level < DEPTH_MAX; level++) value = [value];
  const frame = new Encoder({ inspector, references }).encode(value);
  expect(new Decoder({ references }).decode(frame, 0, frame.length)).toEqual(value);
  expect(() => new Encoder({ inspector, references }).encode([value])).toThrow(expect.objectContaining(refused));
});

test('generated code detects repeated objects, including the root', () => {
  interface Node {
    name: string;
    left: unknown;
    right: unknown;
  }
  const encoder = new Encoder({ inspector });
  const decoder = new Decoder();
  const cases: ((root: Node, other: Node) => void)[] = [
    (root) => Object.assign(root, { left: root }),
    (root, other) => Object.assign(root, { right: Object.assign(other, { right: root }) }),
    (root, other) => Object.assign(root, { left: [root], right: new Map([[other, root]]) }),
    (root, other) => Object.assign(root, { left: other, right: other }),
    (root, other) => Object.assign(root, { left: null, right: { root, other } }),
  ];
  for (let round = 0; round < 3 * USES_BEFORE_CODE; round++)
    for (const tie of cases) {
      const [root, other] = ['root', 'other'].map((name): Node => ({ name, left: round, right: undefined }));
      tie(root as Node, other as Node);
      const frame = encoder.encode(root);
      expect(difference(decoder.decode(frame, 0, frame.length), root)).toBeUndefined();
    }
});

describe('a stream', () => {
  test('refers to shapes by id instead of repeating their keys', () => {
    const encoder = new Encoder({ inspector });
    const lengths = [1, 2, 3, 4].map((n) => encoder.encode(small(n)).length);
    expect(lengths[2]).toBeLessThan(lengths[0] as number);
    expect(lengths[3]).toBe(1 + 4 + 1 + 1);
    expect(encoder.mark).toBe(1);
  });

  test('encodes arrays of numbers without validation, and declines other arrays', () => {
    const encoder = new Encoder({ inspector });
    const bytes = new Uint8Array(256);
    const row = [0, 1, -0, 300, 2 ** 31, 2 ** 40, 0.5, -7, Number.NaN, ...Array.from({ length: 20 }, () => 5)];
    const end = encoder.encodeNumbers(row, bytes, 3, bytes.length) as number;
    expect(new Decoder().decode(bytes, 3, end)).toEqual(row);
    expect(encoder.encodeNumbers(row, bytes, 3, end)).toBe(end);
    expect(encoder.encodeNumbers(row, bytes, 3, end - 1)).toBe(-1);
    for (const other of [[1, '2'], [1, undefined], [[1]]])
      expect(encoder.encodeNumbers(other, bytes, 0, bytes.length)).toBeUndefined();
    const nestedEnd = encoder.encodeNestedNumbers([1, row, []], bytes, 0, bytes.length) as number;
    expect(new Decoder().decode(bytes, 0, nestedEnd)).toEqual([1, row, []]);
  });

  test('falls back to maps when the shape ids run out', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    for (let round = 0; round < 4; round++) {
      for (let shape = 0; shape < SHAPES_MAX; shape += 1) {
        const frame = encoder.encode(record(shape, round));
        expect(difference(decoder.decode(frame, 0, frame.length), record(shape, round))).toBeUndefined();
      }
    }
    expect(encoder.mark).toBe(SHAPES_MAX);
  });

  test('with an announcement log can be joined at any point by a decoder that has read the log', () => {
    const encoder = new Encoder({ inspector });
    const log: Uint8Array[] = [];
    encoder.logTo({ append: (entry) => log.push(entry) > 0, rewind: (mark) => void log.splice(mark) });
    for (let n = 0; n < 120; n++) {
      expect(() => encoder.encode([record(n % 60, n), record(n % 60, n), Symbol('s')])).toThrow();
      encoder.encode([record(n % 40, n), { text: 'x'.repeat(1_000), n }]);
    }
    expect(log).toHaveLength(encoder.mark);
    const decoder = new Decoder();
    for (const entry of log) decoder.decode(entry, 0, entry.length);
    for (let shape = 0; shape < 60; shape++) {
      const frame = encoder.encode(record(shape, 1));
      expect(decoder.decode(frame, 0, frame.length)).toEqual(record(shape, 1));
    }
    // The log holds only keys, not values.
    for (const entry of log) expect(entry.length).toBeLessThan(40);
  });

  test('stops announcing shapes once its log is full', () => {
    const encoder = new Encoder({ inspector });
    const log: Uint8Array[] = [];
    let asked = 0;
    encoder.logTo({
      append: (entry) => ++asked <= 5 && log.push(entry) > 0,
      rewind: (mark) => void log.splice(mark),
    });
    const frames = Array.from({ length: 200 }, (_, n) => encoder.encode(record(n % 40, n)));
    expect(encoder.mark).toBe(5);
    expect(log).toHaveLength(5);
    expect(asked).toBe(6);
    const decoder = new Decoder();
    for (const entry of log) decoder.decode(entry, 0, entry.length);
    for (const n of [199, 150, 160, 161, 162])
      expect(decoder.decode(frames[n] as Uint8Array, 0, (frames[n] as Uint8Array).length)).toEqual(record(n % 40, n));
  });

  test('does not spend shape ids on objects with unique keys', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    for (let id = 0; id < 20_000; id++) {
      const value = { [`user ${id}`]: { name: 'x', id } };
      const frame = encoder.encode(value);
      if (id % 100 === 0) expect(decoder.decode(frame, 0, frame.length)).toEqual(value);
      else decoder.decode(frame, 0, frame.length);
    }
    expect(encoder.mark).toBe(1);
  });

  test('undoes the announcements of a rejected value', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    for (let n = 0; n < 60; n++) {
      expect(() => encoder.encode({ ...record(n % 40, n), bad: Symbol('s') })).toThrow(
        expect.objectContaining(refused),
      );
      expect(() => encoder.encode([record(n % 40, n), record(n % 40, n), () => 1])).toThrow(
        expect.objectContaining(refused),
      );
      const value = [record(n % 40, n), record((n * 7) % 40, n)];
      const frame = encoder.encode(value);
      expect(decoder.decode(frame, 0, frame.length)).toEqual(value);
    }
  });

  test('undoes the announcements of a value that does not fit, at every limit', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    const target = new Uint8Array(new SharedArrayBuffer(600));
    const shared = { once: 'é'.repeat(20) };
    for (let n = 0; n < 40; n++) {
      const value = [
        record(n, n),
        record(n, n),
        new Map([[shared, n % 2 ? shared : 1]]),
        2n ** 90n,
        '\ud800',
        1.5,
        /a/g,
      ];
      const mark = encoder.mark;
      let limit = 5;
      while (encoder.encodeInto(value, target, 5, limit) === -1) {
        expect(encoder.mark).toBe(mark);
        limit++;
      }
      // It fits exactly: nothing is written beyond the limit.
      expect(target.subarray(limit).every((byte) => byte === 0)).toBe(true);
      expect(difference(decoder.decode(target, 5, limit), value)).toBeUndefined();
      target.fill(0);
    }
  });

  test('writes a string completely or returns -1, at every limit', () => {
    const encoder = new Encoder({ inspector });
    const target = new Uint8Array(new SharedArrayBuffer(1_200));
    for (const length of [19, 30, 31, 32, 100, 250, 254, 255, 256])
      for (const other of ['', 'é', 'é'.repeat(4), '中', '😀', '😀😀', '\ud800']) {
        const plain = 'x'.repeat(length);
        for (const text of [plain + other, other + plain]) {
          const needed = encoder.encode(text).length;
          for (let limit = 0; limit < needed; limit++) expect(encoder.encodeInto(text, target, 0, limit)).toBe(-1);
          for (let limit = needed; limit < needed + 8; limit++) {
            target.fill(0);
            expect(encoder.encodeInto(text, target, 0, limit)).toBe(needed);
            expect(new Decoder().decode(target, 0, needed)).toBe(text);
            expect(target.subarray(limit).some((byte) => byte !== 0)).toBe(false);
          }
        }
      }
  });

  test('can be rewound to a mark, when frames are dropped before they are sent', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    encoder.encode(small(1));
    const mark = encoder.mark;
    for (let n = 0; n < 30; n++) encoder.encode(small(n));
    encoder.rewind(mark);
    for (let n = 0; n < 30; n++) {
      const frame = encoder.encode(small(n));
      expect(decoder.decode(frame, 0, frame.length)).toEqual(small(n));
    }
  });

  test('can be reset after frames were lost', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    for (let n = 0; n < 30; n++) encoder.encode(small(n));
    const lost = encoder.encode(small(0));
    expect(() => decoder.decode(lost, 0, lost.length)).toThrow(
      expect.objectContaining({ code: 'TROUPE_FRAME_MALFORMED' }),
    );
    encoder.reset();
    for (let n = 0; n < 30; n++) {
      const frame = encoder.encode([small(n), small(n)]);
      expect(decoder.decode(frame, 0, frame.length)).toEqual([small(n), small(n)]);
    }
  });

  test('can be reset between segments, which can then be decoded in any order', () => {
    const encoder = new Encoder({ inspector });
    const parts = Array.from({ length: 200 }, (_, part) => {
      encoder.reset();
      return Array.from({ length: 3 }, (_unused, n) =>
        encoder.encode(part % 2 === 0 ? small(n) : { part, other: small(n) }),
      );
    });
    expect(encoder.mark).toBeLessThan(3);
    const decoder = new Decoder();
    for (const [part, frames] of [...parts.entries()].reverse()) {
      decoder.reset();
      frames.forEach((frame, n) => {
        const value = part % 2 === 0 ? small(n) : { part, other: small(n) };
        expect(decoder.decode(frame, 0, frame.length)).toEqual(value);
      });
    }
    const [, later] = parts[100] as [Uint8Array, Uint8Array, Uint8Array];
    decoder.reset();
    expect(() => decoder.decode(later, 0, later.length)).toThrow(
      expect.objectContaining({ code: 'TROUPE_FRAME_MALFORMED' }),
    );
  });

  test('of plain values can be decoded by msgpackr', () => {
    const encoder = new Encoder({ inspector });
    const reader = new Unpackr({ sequential: true, mapsAsObjects: true, int64AsType: 'bigint' } as never);
    const values = Array.from({ length: 400 }, (_, n) => ({
      [`key ${n % 100}`]: [
        n,
        -n,
        n * 1e9,
        n / 3,
        n % 2 === 0,
        null,
        undefined,
        'é'.repeat(n),
        BigInt(n),
        'x'.repeat(n * 200),
      ],
      inner: { n, list: Array.from({ length: n % 40 }, (_unused, index) => index * 7) },
    }));
    for (const value of values) expect(reader.unpack(encoder.encode(value))).toEqual(value);
    expect(encoder.mark).toBeGreaterThan(64);
  });

  test('rejects a reentrant call from a getter', () => {
    const encoder = new Encoder({ inspector });
    const value = {
      get a() {
        return encoder.encode(1);
      },
    };
    expect(() => encoder.encode(value)).toThrow(expect.objectContaining({ code: 'TROUPE_CODEC_REENTERED' }));
    expect(encoder.encode(1)).toEqual(new Uint8Array([1]));
  });

  test('keeps working when unannounced shapes are evicted', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    const send = (value: unknown) => {
      const frame = encoder.encode(value);
      expect(decoder.decode(frame, 0, frame.length)).toEqual(value);
    };
    for (let n = 0; n < 12_000; n++) {
      send(
        Object.fromEntries([
          [`a${n}`, n],
          ['z', 1],
        ]),
      );
      if (n % 10 === 0) send(small(n));
    }
    expect(encoder.mark).toBe(1);
  });
});

test('a value is rejected only if it is larger than maxBytes', () => {
  const encoder = new Encoder({ inspector, maxBytes: 100_000 });
  expect(encoder.encode('x'.repeat(99_000)).length).toBe(99_005);
  expect(() => encoder.encode('x'.repeat(100_000))).toThrow(expect.objectContaining(refused));
  expect(encoder.encode([1]).length).toBe(2);
});

test('a moved buffer is transferred alongside the frame, and its views still refer to it', () => {
  const encoder = new Encoder({ inspector });
  const buffer = new Uint8Array([1, 2, 3]).buffer;
  const frame = encoder.encode({ bytes: move(buffer), again: move(buffer), view: new Uint8Array(buffer, 1) });
  expect(encoder.transfers).toEqual([buffer]);
  expect(buffer.detached).toBe(false);
  const { port1 } = new MessageChannel();
  const transfers = encoder.transfers.map((each) => structuredClone(each, { transfer: [each] }));
  port1.close();
  const arrived = new Decoder().decode(frame, 0, frame.length, transfers) as Record<string, unknown>;
  expect(buffer.detached).toBe(true);
  expect(arrived).toEqual({ bytes: transfers[0], again: transfers[0], view: new Uint8Array([2, 3]) });
  expect(arrived['again']).toBe(arrived['bytes']);
  expect((arrived['view'] as Uint8Array).buffer).toBe(arrived['bytes']);
  encoder.encode(1);
  expect(encoder.transfers).toEqual([]);
});

test('a rejected value transfers no buffers', () => {
  const encoder = new Encoder({ inspector });
  const buffer = new ArrayBuffer(1);
  expect(() => encoder.encode([move(buffer), () => 1])).toThrow(expect.objectContaining(refused));
  expect(encoder.transfers).toEqual([]);
});

test('a shared value is encoded like an unwrapped one', () => {
  const encoder = new Encoder({ inspector });
  const value = { a: 1 };
  const frame = encoder.encode([share(value), value, share(1)]);
  const arrived = new Decoder().decode(frame, 0, frame.length) as object[];
  expect(arrived).toEqual([value, value, 1]);
  expect(arrived[0]).toBe(arrived[1]);
});

describe('a reference', () => {
  class Ref {
    readonly id: number;
    constructor(id: number) {
      this.id = id;
    }
  }
  const refs = new Map<number, Ref>();
  const references = {
    is: (value: object) => value instanceof Ref,
    encode: (value: object) => ({ id: (value as Ref).id }),
    decode: (data: unknown) => {
      const ref = refs.get((data as Ref).id);
      if (ref === undefined) throw new Error('no such ref');
      return ref;
    },
  };

  test('resolves to the object of the receiver at every occurrence', () => {
    const encoder = new Encoder({ inspector, references });
    const decoder = new Decoder({ references });
    for (let id = 0; id < 5; id++) refs.set(id, new Ref(id));
    const parts = { a: 1 };
    for (let id = 0; id < 5; id++) {
      const ref = new Ref(id);
      const frame = encoder.encode({ ref, list: [ref, parts, parts], map: new Map([[ref, ref]]) });
      const arrived = decoder.decode(frame, 0, frame.length) as { ref: Ref; list: unknown[]; map: Map<Ref, Ref> };
      expect(arrived.ref).toBe(refs.get(id));
      expect(arrived.list[0]).toBe(arrived.ref);
      expect(arrived.list[1]).toBe(arrived.list[2]);
      expect(arrived.map.get(arrived.ref)).toBe(arrived.ref);
    }
  });

  test('makes the frame malformed if it cannot be resolved or there is no hook', () => {
    const frame = new Encoder({ inspector, references }).encode(new Ref(99));
    for (const decoder of [new Decoder({ references }), new Decoder()]) {
      let caught: unknown;
      try {
        decoder.decode(frame, 0, frame.length);
      } catch (error) {
        caught = error;
      }
      expect(isTroupeError(caught, 'TROUPE_FRAME_MALFORMED')).toBe(true);
    }
  });

  test('can be a proxy that the hook recognizes', () => {
    const proxies = new WeakSet<object>();
    const proxy = new Proxy({}, { get: () => expect.unreachable() });
    proxies.add(proxy);
    const hook = { is: (value: object) => proxies.has(value), encode: () => 1, decode: () => proxy };
    const frame = new Encoder({ inspector, references: hook }).encode([proxy]);
    expect((new Decoder({ references: hook }).decode(frame, 0, frame.length) as object[])[0]).toBe(proxy);
  });
});
