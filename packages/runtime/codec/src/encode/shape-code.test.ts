/** Compares generated code with the loops that it replaces. */
import * as util from 'node:util';
import { expect, test } from 'vitest';
import { Decoder } from '../decode/decoder.ts';
import { valueInspector } from '../values/inspector.ts';
import { Encoder } from './encoder.ts';
import { USES_BEFORE_CODE } from './shape-code.ts';

function streamAfter(uses: number) {
  const encoder = new Encoder({ inspector: valueInspector(util) });
  const decoder = new Decoder();
  for (let use = 0; use < uses; use++) {
    const frame = encoder.encode({ first: 1, last: 1 });
    decoder.decode(frame, 0, frame.length);
  }
  return { encoder, decoder };
}

const EDGES = [0, 2 ** 6, 2 ** 8, 2 ** 15, 2 ** 16, 2 ** 31, 2 ** 32].flatMap((edge) => [edge - 1, edge, -edge]);
const FIELDS = [...EDGES, 0.5, Number.NaN, '', 'é', 'x'.repeat(31), 'x'.repeat(32), null, [1]];

test.each(FIELDS.map((field) => [field]))(
  'a field of %o encodes to the same bytes and respects every limit',
  (field) => {
    const value = { first: field, last: structuredClone(field) };
    const expected = streamAfter(2).encoder.encode(value);
    const { encoder, decoder } = streamAfter(2 * USES_BEFORE_CODE);
    expect(encoder.encode(value)).toEqual(expected);
    expect(decoder.decode(expected, 0, expected.length)).toEqual(value);
    for (let limit = 0; limit <= expected.length; limit++) {
      const target = new Uint8Array(128).fill(0xc1);
      const fits = limit === expected.length;
      expect(encoder.encodeInto(value, target, 0, limit)).toBe(fits ? limit : -1);
      expect(new Set(target.subarray(limit))).toEqual(new Set([0xc1]));
      if (!fits) expect(() => decoder.decode(expected, 0, limit)).toThrow(/an end within|more elements than bytes/);
    }
  },
);
