import * as util from 'node:util';
import { registerClass } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { decodeValue, Encoder, encodeValue, move, valueInspector } from './index.ts';

const inspector = valueInspector(util);
const rows = (count: number) =>
  Array.from({ length: count }, (_, id) => ({ id, at: new Date(id), tags: { a: `${id}` } }));

describe('a stored value', () => {
  it('has the same bytes whatever was encoded before', () => {
    const values = [rows(1), rows(50), { id: 1 }, 'text', undefined, Buffer.from('ab')];
    const first = values.map((value) => encodeValue(value, { inspector: valueInspector(util) }));
    for (let round = 0; round < 300; round++)
      expect(values.map((value) => encodeValue(value, { inspector }))).toEqual(first);
    expect(first.map((bytes) => decodeValue(bytes))).toStrictEqual(values);
  });

  it('can follow a prefix', () => {
    for (const value of [1, rows(3), 'x'.repeat(1e6)]) {
      const bytes = encodeValue(value, { inspector, prefix: 7 });
      expect([bytes[0], decodeValue(bytes, 1)]).toEqual([7, value]);
    }
  });

  it('is rejected under its name, also if it holds moved or shared memory', () => {
    for (const part of [() => {}, move(new ArrayBuffer(1)), new SharedArrayBuffer(1)])
      expect(() => encodeValue({ part }, { inspector, root: 'command' })).toThrow(
        expect.objectContaining({ code: 'TROUPE_VALUE_REFUSED', message: expect.stringContaining('at command') }),
      );
  });

  it('can be encoded and decoded by the codec of a class within another', () => {
    class Sealed {
      content: unknown;
    }
    registerClass('stored.Sealed', Sealed, {
      encode: ({ content }) => encodeValue(content, { inspector }),
      decode: (bytes) => Object.assign(new Sealed(), { content: decodeValue(bytes) }),
    });
    const value = [rows(3), Object.assign(new Sealed(), { content: rows(4) }), rows(2)];
    expect(decodeValue(encodeValue(value, { inspector }))).toStrictEqual(value);
  });

  it('can be the first frame of any encoder', () => {
    for (const count of [5, 9])
      expect(decodeValue(new Encoder({ inspector }).encode(rows(count)))).toEqual(rows(count));
  });
});

it('reads keys and strings of every length, also if they differ in one character', () => {
  for (const odd of ['b', 'é', '\0'])
    for (let length = 1; length < 300; length += length < 50 ? 1 : 41) {
      const texts = Array.from({ length }, (_, at) => `${'a'.repeat(at)}${odd}`.padEnd(length, 'a'));
      const value = [texts, Object.fromEntries(texts.map((text, at) => [text, texts.at(-at)]))];
      const bytes = encodeValue(value, { inspector });
      expect([decodeValue(bytes), decodeValue(bytes)]).toEqual([value, value]);
    }
});
