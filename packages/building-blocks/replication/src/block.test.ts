import { repetitions } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Block, BlockReader, BlockWriter, sizeOfBlock } from './block.ts';

const value = fc.oneof(
  fc.record({ kind: fc.constant('put'), key: fc.string(), value: fc.anything({ withMap: true, withSet: true }) }),
  fc.record({ kind: fc.constantFrom('get', 'delete'), key: fc.string({ unit: 'binary' }) }),
  fc.constant(undefined),
  fc.integer(),
);
/** Mostly strings that fit a text block, and occasionally a value that does not. */
const string = fc.oneof(
  { weight: 60, arbitrary: fc.string({ unit: 'binary-ascii' }) },
  { weight: 1, arbitrary: fc.constantFrom('é', '\ud800', '\u2028', 'x'.repeat(129), '\0'.repeat(128), null, 7) },
);
const counted = fc
  .tuple(fc.nat({ max: 300 }), fc.array(string, { maxLength: 40, size: 'max' }), fc.nat({ max: 100 }))
  .map(([from, strings, gap]) => strings.map((each, at) => [from + at + (at < gap ? 0 : 1), each] as const));
const content = fc.record({
  first: fc.nat(),
  second: fc.nat(),
  values: fc.oneof(fc.array(fc.tuple(fc.nat({ max: 300 }), value), { maxLength: 40 }), counted),
});

interface Content {
  readonly first: number;
  readonly second: number;
  readonly values: readonly (readonly [number: number, value: unknown])[];
}

function written(writer: BlockWriter, { first, second, values }: Content): Block {
  writer.begin(first, second);
  for (const [number, each] of values) expect(writer.add(number, each)).toBe(true);
  return writer.taken();
}

function read(reader: BlockReader, bytes: Block): Content & { readonly isWhole: boolean } {
  const values: [number: number, value: unknown][] = [];
  let [first, second] = [0, 0];
  const isWhole = reader.each(bytes, (...numbers) => {
    [first, second] = numbers;
    return (number, each) => values.push([number, each]);
  });
  return { first, second, values, isWhole };
}

describe('a block of values', () => {
  it('round-trips, whatever its reader has read before', async () => {
    await fc.assert(
      fc.property(
        fc.array(content, { maxLength: 8 }),
        fc.iterator(fc.nat(), { minLength: Infinity }),
        (contents, draws) => {
          const writer = new BlockWriter('value', 1 << 20);
          const reader = new BlockReader();
          const all = contents.map((each) => ({ each, bytes: written(writer, each) }));
          all.sort(() => ((draws.next().value as number) % 3) - 1);
          for (const { each, bytes } of all) {
            expect(read(reader, bytes)).toEqual({ ...each, isWhole: true });
            expect(read(new BlockReader(), bytes)).toEqual({ ...each, isWhole: true });
          }
        },
      ),
    );
  });

  it('that is damaged is read the same way by every reader, up to the damage', async () => {
    const values = Array.from(
      { length: 20 },
      (_, i) => [i, { kind: 'put', key: `k${i}`, value: 'x'.repeat(i) }] as const,
    );
    const whole = written(new BlockWriter('value', 1 << 20), { first: 1, second: 2, values }) as ArrayBuffer;
    const old = new BlockReader();
    const place = fc.nat({ max: whole.byteLength });
    await fc.assert(
      fc.property(place, fc.nat({ max: 255 }), place, (at, byte, length) => {
        const bytes = whole.slice(0, length);
        if (at < length) new Uint8Array(bytes)[at] = byte;
        const { values: some, isWhole } = read(old, bytes);
        expect(read(new BlockReader(), bytes)).toMatchObject({ values: some, isWhole });
      }),
      { numRuns: repetitions(2_000) },
    );
  });

  it('is JSON text if it has only short ASCII strings with consecutive numbers', () => {
    const blockOf = (values: readonly unknown[], numberOf = (at: number) => 5 + at) =>
      written(new BlockWriter('value', 1 << 20), {
        first: 1,
        second: 2,
        values: values.map((each, at) => [numberOf(at), each]),
      });
    const strings = [...'abc'];
    expect(blockOf(strings)).toBe('[1,2,5,"a","b","c"]');
    expect(blockOf([])).toBeInstanceOf(ArrayBuffer);
    expect(blockOf(strings, (at) => 2 * at)).toBeInstanceOf(ArrayBuffer);
    for (const other of ['é', 'x'.repeat(129), 1, {}]) expect(blockOf([...strings, other])).toBeInstanceOf(ArrayBuffer);
  });

  it.each([
    ['', []],
    ['[1,2,0,"a"', []],
    ['{"length":4}', []],
    ['[1,2]', []],
    ['["1",2,0,"a"]', []],
    ['[1,2,0,"a",null,"b"]', [[0, 'a']]],
    [`[1,2,0,"a",${'['.repeat(100_000)}${']'.repeat(100_000)}]`, [[0, 'a']]],
  ])('of arbitrary text yields only strings, as far as it can be read (%#)', (text, values) => {
    expect(read(new BlockReader(), text)).toMatchObject({ values, isWhole: false });
  });

  it('stays within its size limit if every character is escaped, and loses no accepted value', () => {
    const longest = '\0'.repeat(128);
    for (let bytesMax = 16; bytesMax < 12_000; bytesMax += 37) {
      const writer = new BlockWriter('value', bytesMax);
      for (const most of [1, 9, Number.POSITIVE_INFINITY]) {
        writer.begin(Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
        let count = 0;
        while (count < most && writer.add(count, longest)) count++;
        const block = writer.taken();
        expect(sizeOfBlock(block)).toBeLessThanOrEqual(bytesMax);
        expect(read(new BlockReader(), block).values).toHaveLength(count);
      }
    }
  });

  it('stays within its size limit, and reports a value that does not fit', () => {
    const writer = new BlockWriter('value', 1_000);
    writer.begin(1, 0);
    let count = 0;
    while (writer.add(count, 'x'.repeat(100))) count++;
    expect(count).toBe(8);
    const bytes = writer.taken();
    expect(sizeOfBlock(bytes)).toBeLessThanOrEqual(1_000);
    expect(read(new BlockReader(), bytes).values).toHaveLength(8);
    writer.begin(1, 0);
    expect(writer.add(0, 'x'.repeat(1_000))).toBe(false);
    expect(writer.isEmpty).toBe(true);
  });
});
