import { isTroupeError } from '@troupe/protocol';
import { Random } from '@troupe/protocol/testing';
import { sendable } from '@troupe/test/arbitrary-value';
import { difference } from '@troupe/test/difference';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Ext, Token } from '../bytes/wire.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';
import { DEPTH_MAX } from '../values/rules.ts';
import { Decoder } from './decoder.ts';

/** Returns whether the bytes decode. Rethrows any error other than TROUPE_FRAME_MALFORMED. */
function accepts(decoder: Decoder, bytes: Uint8Array, start = 0, end = bytes.length): boolean {
  try {
    decoder.decode(bytes, start, end);
    return true;
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_FRAME_MALFORMED')) throw error;
    return false;
  }
}

const small = (n: number) => ({ type: 'inc', id: 7, n });
const u32 = (value: number) => [value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255];
const ext = (type: number, ...payload: number[]) => [Token.Ext32, ...u32(payload.length), type, ...payload];

describe('malformed frames', () => {
  test('never crash the decoder: 60,000 random byte strings', () => {
    const random = new Random(1);
    const decoder = new Decoder();
    let accepted = 0;
    for (let round = 0; round < 60_000; round++) {
      const bytes = Uint8Array.from({ length: random.below(24) }, () => random.below(256));
      // Start half of them with an extension header, because most of the decoder's code handles extensions.
      if (round % 2 === 0 && bytes.length > 6)
        bytes.set([Token.Ext32, 0, 0, 0, bytes.length - 6, 1 + random.below(17)]);
      if (accepts(decoder, bytes)) accepted++;
    }
    expect(accepted).toBeGreaterThan(1000);
  });

  test('never crash the decoder: 60,000 mutated frames', async () => {
    const random = new Random(2);
    const decoder = new Decoder();
    const values = await fc.sample(sendable, { numRuns: 400, seed: 3 });
    const frames = values.map((value) => new Encoder({ inspector }).encode(value));
    let refused = 0;
    for (let round = 0; round < 60_000; round++) {
      const frame = Uint8Array.from(frames[round % frames.length] as Uint8Array);
      for (let flips = 1 + random.below(3); flips > 0; flips--) frame[random.below(frame.length)] = random.below(256);
      if (!accepts(decoder, frame)) refused++;
    }
    expect(refused).toBeGreaterThan(10_000);
  });

  test('do not prevent the stream from continuing after a reset', () => {
    const random = new Random(3);
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    for (let round = 0; round < 300; round++) {
      for (let noise = 0; noise < 10; noise++) {
        const frame = encoder.encode([small(noise), { [`key${noise}`]: small(round) }]);
        frame[random.below(frame.length)] = random.below(256);
        accepts(decoder, frame);
      }
      encoder.reset();
      const good = [small(round), small(round), { key1: small(round) }];
      const frame = encoder.encode(good);
      expect(decoder.decode(frame, 0, frame.length)).toEqual(good);
    }
  });

  test('include every truncated frame, and a frame with trailing bytes', async () => {
    for (const value of await fc.sample(sendable, { numRuns: 100, seed: 5 })) {
      const frame = new Encoder({ inspector }).encode(value);
      const decoder = new Decoder();
      const ends = Array.from({ length: Math.min(frame.length, 500) }, (_, index) => frame.length - 1 - index);
      expect(ends.filter((end) => accepts(decoder, frame, 0, end))).toEqual([]);
      expect(accepts(decoder, Uint8Array.of(...frame, 0))).toBe(false);
      expect(accepts(decoder, frame)).toBe(true);
    }
  });

  test('cannot allocate memory out of proportion to their length', () => {
    const huge = u32(0xffff_fff0);
    const bombs = [
      [Token.Array32, ...huge],
      [Token.Map32, ...huge],
      [Token.Str32, ...huge],
      [Token.Bin32, ...huge],
      [Token.Ext32, ...huge, Ext.Map],
      ext(Ext.Map, Token.Uint32, ...huge),
      ext(Ext.Set, Token.Uint32, ...huge),
      ext(Ext.SparseArray, Token.Uint32, ...huge, Token.Uint32, ...huge),
      ext(Ext.View, 2, 0, Token.Uint32, ...huge, Token.Bin8, 0),
      ext(Ext.Error, 0xa0, 0xa0, Token.Nil, 0xa0, Token.Uint32, ...huge),
    ];
    const decoder = new Decoder();
    for (const bomb of bombs) expect(accepts(decoder, Uint8Array.from(bomb))).toBe(false);
    // A long array of holes is valid, and must take almost no memory.
    const before = process.memoryUsage().heapUsed;
    for (const [length, count] of [
      [30_000_000, 4],
      [1_000, 20_000],
    ] as const) {
      const frame = Uint8Array.from(ext(Ext.SparseArray, Token.Uint32, ...u32(length), 0));
      const arrays = Array.from({ length: count }, () => decoder.decode(frame, 0, frame.length) as unknown[]);
      expect(arrays.every((array) => array.length === length)).toBe(true);
    }
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(50_000_000);
  });

  test('cannot inflate objects with large index keys', () => {
    const text = (key: string) => [0xa0 + key.length, ...Buffer.from(key)];
    const count = 20_000;
    const array = (item: readonly number[]) => [Token.Array32, ...u32(count), ...Array(count).fill(item).flat()];
    const map = [0x82, ...text('900'), 1, ...text('b'), 2];
    const shape = [Token.FixExt1, Ext.Record, 0x40, 0x92, ...text('900'), ...text('b'), 1, 2];
    const graph = [Token.FixExt1, Ext.Graph, 0];
    const before = process.memoryUsage().heapUsed;
    const decoder = new Decoder();
    const values = [array(map), [...graph, 0x92, ...shape, ...array([0x40, 1, 2])]].map((bytes) =>
      decoder.decode(Uint8Array.from(bytes), 0, bytes.length),
    );
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(100_000_000);
    for (const object of [(values[0] as object[])[7], (values[1] as object[][])[1]?.[7]]) {
      expect(object).toStrictEqual({ 900: 1, b: 2 });
      expect(Object.keys(object as object)).toEqual(['900', 'b']);
    }
  });

  test('are guarded against without losing the value at index 4095 of a valid frame', () => {
    const entries = Array.from({ length: 1_500 }, (_, at) => [5 * at, at]);
    for (const prototype of [Object.prototype, null]) {
      const sent = Object.assign(Object.create(prototype) as object, Object.fromEntries(entries));
      const frame = new Encoder({ inspector }).encode(sent);
      const arrived = new Decoder().decode(frame, 0, frame.length) as Record<number, number>;
      expect(arrived[4_095]).toBe(819);
      expect(Object.entries(arrived)).toEqual(Object.entries(sent));
    }
  });

  test('cannot make the decoder retain long strings or lose later error class names', () => {
    const text = (length: number) => [Token.Str32, ...u32(length), ...Array(length).fill(0x61)];
    expect(accepts(new Decoder(), Uint8Array.from([Token.FixExt1, Ext.Record, 0x40, 0x91, ...text(128), 0]))).toBe(
      true,
    );
    expect(accepts(new Decoder(), Uint8Array.from([Token.FixExt1, Ext.Record, 0x40, 0x91, ...text(129), 0]))).toBe(
      false,
    );
    const decoder = new Decoder();
    const errorNamed = (name: string): Error => {
      const made = { [name]: class extends Error {} }[name] as typeof Error;
      const frame = new Encoder({ inspector }).encode(new made('no'));
      return decoder.decode(frame, 0, frame.length) as Error;
    };
    for (let n = 0; n < 3_000; n++) errorNamed(`Error${n}`);
    expect(errorNamed('MineError').constructor.name).toBe('MineError');
    // The length limit also applies to an inherited name. Here the class name is short.
    const long = ext(Ext.Error, 0xa1, 0x45, 0xa5, ...Buffer.from('Error'), ...text(257), 0xa0, 0);
    expect(decoder.decode(Uint8Array.from(long), 0, long.length)).toHaveProperty('name', 'Error');
  });

  test('cannot overflow the stack', () => {
    const decoder = new Decoder();
    for (const [opening, rest] of [
      [[0x91], [0]],
      [[0x81, 0xa1, 0x61], [0]],
    ] as const) {
      const nested = (levels: number) =>
        Uint8Array.from([...Array.from({ length: levels }, () => opening).flat(), ...rest]);
      expect(accepts(decoder, nested(DEPTH_MAX))).toBe(true);
      expect(accepts(decoder, nested(DEPTH_MAX + 1))).toBe(false);
      expect(accepts(decoder, nested(200_000))).toBe(false);
    }
    let extension: number[] = [Token.Nil];
    for (let level = 0; level < 3000; level++)
      extension = [Token.Ext32, ...u32(extension.length), Ext.Reference, ...extension];
    expect(accepts(decoder, Uint8Array.from(extension))).toBe(false);
  });

  test.each([
    ['the token that msgpack never uses', [0xc1]],
    ['an unknown extension', ext(99, 0)],
    ['text that is not UTF-8', [0xa2, 0xc3, 0x28]],
    ['an overlong encoding', [0xa2, 0xc0, 0x80]],
    ['a surrogate in UTF-8', [0xa3, 0xed, 0xa0, 0x80]],
    ['a shape that was not announced', [0x45, 1]],
    ['a shape with a key twice', [Token.FixExt1, Ext.Record, 0x40, 0x92, 0xa1, 0x61, 0xa1, 0x61, 1, 2]],
    ['a shape whose number has another length', [Token.FixExt2, Ext.Record, 0x40, 0x91, 0xa1, 0x61, 1]],
    ['a pointer in a frame without numbers', [Token.FixExt4, Ext.Pointer, 0, 0, 0, 0]],
    ['a pointer to what is not there yet', [Token.FixExt1, Ext.Graph, 0, 0x91, Token.FixExt4, Ext.Pointer, 0, 0, 0, 9]],
    ['a second reset', [Token.FixExt1, Ext.Reset, 0, Token.FixExt1, Ext.Reset, 0, 1]],
    ['a mark within a value', [0x91, Token.FixExt1, Ext.Reset, 0, 1]],
    ['a bigint that is no number', ext(Ext.BigInt, 0xa1, 0x78)],
    ['a bigint without digits', ext(Ext.BigInt, 0xa0)],
    ['a RegExp that does not compile', ext(Ext.RegExp, 0xa1, 0x28, 0xa0, 0)],
    ['a view beyond its buffer', ext(Ext.View, 2, 0, 5, Token.Bin8, 1, 0)],
    ['a view that is not aligned', ext(Ext.View, 5, 1, 1, Token.Bin8, 4, 0, 0, 0, 0)],
    ['a view of no buffer', ext(Ext.View, 2, 0, 0, Token.Nil)],
    ['an unknown class of view', ext(Ext.View, 60, 0, 0, Token.Bin8, 0)],
    ['half a UTF-16 unit', ext(Ext.Utf16, 0x61)],
    ['a Date that is no number', ext(Ext.Date, Token.Nil)],
    ['an index beyond the length', ext(Ext.SparseArray, 2, 1, 2, 0)],
    ['a moved buffer that did not come', ext(Ext.Moved, 0)],
    ['an extension with bytes left over', ext(Ext.Date, 1, 1)],
    ['a value that reaches beyond its extension', [0x92, ...ext(Ext.Map, 1, 0xa5), 0x61, 0x61]],
    ['a key that is no string', [0x81, 1, 1]],
    ['null without prototype', ext(Ext.NullPrototype, Token.Nil)],
  ])('are rejected: %s', (_name, bytes) => {
    expect(accepts(new Decoder(), Uint8Array.from(bytes))).toBe(false);
  });

  test('affect only the shapes that they announced', () => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    const send = (value: unknown, mutate = false) => {
      const frame = encoder.encode(value);
      if (mutate) frame[frame.length - 1] = 0xc1;
      return accepts(decoder, frame);
    };
    for (let n = 0; n < 20; n++) expect(send(small(n))).toBe(true);
    const other = { other: 1, last: 1 };
    expect(send(other)).toBe(true);
    expect(send([other, 1], true)).toBe(false);
    expect(send(other)).toBe(false);
    expect(send(small(1))).toBe(true);
    encoder.reset();
    for (let n = 0; n < 5; n++) expect(send([other, small(1)])).toBe(true);
  });

  test.each([
    ['a rewind', (encoder: Encoder) => encoder.rewind(0)],
    ['a reset', (encoder: Encoder) => encoder.reset()],
  ])('do not make later frames use the shapes from before %s', (_name, beginAnew) => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder();
    const credit = { credit: 1, account: 1 };
    const debit = { debit: 2, account: 1 };
    for (const value of [credit, credit, debit]) expect(accepts(decoder, encoder.encode(value))).toBe(true);
    beginAnew(encoder);
    const announcing = encoder.encode(debit);
    announcing[announcing.length - 1] = 0xc1;
    expect(accepts(decoder, announcing)).toBe(false);
    expect(accepts(decoder, encoder.encode(debit))).toBe(false);
  });
});

test('decoded bytes do not alias the source', () => {
  const source = new Uint8Array(new SharedArrayBuffer(4096));
  const value = { a: new Uint8Array([1, 2]), b: Buffer.from('abc'), c: new Uint8Array([3]).buffer, d: 'x'.repeat(50) };
  const end = new Encoder({ inspector }).encodeInto(value, source, 0, source.length);
  const arrived = new Decoder().decode(source, 0, end);
  source.fill(0);
  expect(difference(arrived, value)).toBeUndefined();
});

test('one decoder reads from different buffers, and from part of a larger buffer', () => {
  const encoder = new Encoder({ inspector });
  const decoder = new Decoder();
  for (let n = 0; n < 20; n++) {
    const memory = new Uint8Array(n % 2 === 0 ? new SharedArrayBuffer(200) : new ArrayBuffer(200), n, 150);
    const end = encoder.encodeInto({ n: n / 7, text: 'é', at: n }, memory, n, 100);
    expect(decoder.decode(memory, n, end)).toEqual({ n: n / 7, text: 'é', at: n });
  }
});

test('short strings decode correctly when the string cache is full', () => {
  const encoder = new Encoder({ inspector });
  const decoder = new Decoder();
  for (let n = 0; n < 30_000; n++) {
    const text = `${n.toString(36)}${'-'.repeat(n % 5)}`;
    const frame = encoder.encode(text);
    expect(decoder.decode(frame, 0, frame.length)).toBe(text);
  }
});

test('decodes the MessagePack forms that only other encoders write', () => {
  const decoder = new Decoder();
  const decode = (...bytes: number[]) => decoder.decode(Uint8Array.from(bytes), 0, bytes.length);
  expect(decode(Token.Int8, 0x80)).toBe(-128);
  expect(decode(Token.Int16, 0x80, 0)).toBe(-32768);
  expect(decode(Token.Float32, 0x3f, 0xc0, 0, 0)).toBe(1.5);
  expect(decode(Token.Uint64, 0, 0, 0, 0, 0, 0, 0, 5)).toBe(5n);
  expect(decode(Token.Str8, 1, 0x61)).toBe('a');
  expect(decode(Token.Map16, 0, 1, 0xa1, 0x61, 1)).toEqual({ a: 1 });
  expect(decode(Token.Bin16, 0, 1, 9)).toEqual(new Uint8Array([9]).buffer);
});
