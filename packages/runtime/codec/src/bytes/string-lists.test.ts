import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Decoder } from '../decode/decoder.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';

const encoder = new Encoder({ inspector });
encoder.stayInProcess();
const decoder = new Decoder();
const memory = new Uint8Array(new SharedArrayBuffer(1 << 21));

const odd = fc.oneof(
  fc.constantFrom<unknown>('é', 'я', '\ud800', '', 7, undefined, ['nested']),
  fc
    .tuple(fc.constantFrom('a', 'я'), fc.constantFrom(640, 641, 65_535, 65_536))
    .map(([unit, count]) => unit.repeat(count)),
);
const lists = fc
  .tuple(fc.constantFrom(15, 16, 255, 256, 257, 600), fc.nat(50), fc.array(fc.tuple(fc.nat(), odd), { maxLength: 2 }))
  .map(([length, width, changes]) => {
    const list: unknown[] = Array.from({ length }, (_, index) => `${index}`.repeat(index % (width + 1)));
    for (const [at, element] of changes) list[at % length] = element;
    return list;
  });

test('a list of strings arrives equal between threads, at any offset and among other strings', () =>
  fc.assert(
    fc.property(lists, fc.nat(3), fc.boolean(), (list, start, isRepeated) => {
      const value = ['before'.repeat(40), list, 'after'.repeat(40), isRepeated ? list : [...list], 'last'];
      const end = encoder.encodeInto(value, memory, start, memory.length);
      const received = decoder.decode(memory, start, end) as unknown[];
      expect(received).toEqual(value);
      expect(received[1] === received[3]).toBe(isRepeated);
    }),
  ));

test('a list or a long string that does not fit writes nothing beyond the limit', () => {
  for (const value of [Array(20).fill('line'), Array(20).fill('я'), 'a'.repeat(300), 'я'.repeat(300)])
    for (const start of [0, 1]) {
      const needed = encoder.encodeInto(value, memory, start, memory.length);
      for (let limit = start; limit < needed; limit++) {
        memory[limit] = 0xee;
        expect([encoder.encodeInto(value, memory, start, limit), memory[limit]]).toEqual([-1, 0xee]);
      }
    }
});

test('a list of strings with a hole or an added property is treated like any other array', () => {
  const list = Object.assign(Array(20).fill('a'), { length: 21 });
  expect(decoder.decode(memory, 0, encoder.encodeInto(list, memory, 0, memory.length))).toStrictEqual(list);
  expect(() => encoder.encode(Object.assign(Array(20).fill('a'), { added: 1 }))).toThrow('a property added');
});
