/** Compares the fast paths for references, built-ins and unions with an encoder that has no hidden classes. */
import * as util from 'node:util';
import { dubious } from '@troupe/test/arbitrary-value';
import { repetitions } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Copier } from '../copy/copier.ts';
import { Decoder } from '../decode/decoder.ts';
import { nodeInspector } from '../testing/node-inspector.fixture.ts';
import { type ReferenceHook, valueInspector } from '../values/inspector.ts';
import { Encoder } from './encoder.ts';
import { PAUSE_AFTER_MISS, WALKS_BEFORE_CODE } from './tree-code.ts';

class Handle {
  readonly data: unknown;

  constructor(data: unknown) {
    this.data = data;
  }
}

const references: ReferenceHook = {
  is: (value) => value instanceof Handle,
  refusal: (value) => ((value as Handle).data === 'foreign' ? ['a foreign handle', 'Do not send it.'] : undefined),
  encode: (value) => (value as Handle).data,
  decode: (data) => new Handle(data),
};

const union = (n: number, x: unknown) =>
  [{ type: 'a', x }, { type: 'b', y: x }, { type: 'a', x, note: 'optional' }, {}][n % 4] as object;

/** The usual values of one field. `x` is a scalar during the warm-up. */
const FIELDS: Record<string, (n: number, x: unknown) => object> = {
  'a reference': (n, x) => new Handle([n, x, union(n, 0)]),
  'a list of references': (n, x) => [new Handle([n, x]), new Handle([x])],
  'a Date': (n) => new Date(n % 7 === 0 ? Number.NaN : n * 1e9),
  'a Map': (n, x) => new Map<unknown, unknown>().set('a', x).set(n, union(n, x)),
  'a Set': (n, x) => new Set([x, union(n, x)]),
  'a union': union,
  'a list of a union': (n, x) => [union(n, x), union(n + 1, 0)],
  'a list that was created with holes': (n, x) => Object.assign(new Array(2), [x, union(n, x)]),
  'a union of kinds': (n, x) => [new Date(n), new Set([x]), new Map([[x, n]]), { x }, new Handle([x])][n % 5] as object,
};

/** Changes that make an object look like a usual one only at first sight. */
const CHANGES: ((value: object) => unknown)[] = [
  (value) => Object.assign(value, { added: 1 }),
  (value) => Object.assign(value, { 3: 1 }),
  (value) => Object.assign(value, { [Symbol()]: 1 }),
  (value) => Object.defineProperty(value, 'hidden', { value: 1 }),
  (value) => Object.freeze(value),
  (value) => Object.create(Object.getPrototypeOf(value)),
  (value) => Object.setPrototypeOf(value, Object.prototype),
  (value) => Object.setPrototypeOf(value, null),
  (value) => Object.setPrototypeOf({}, Object.getPrototypeOf(value)),
  (value) => new Proxy(value, {}),
  (value) => (value instanceof Map ? value.set(0, value) : value instanceof Set ? value.add(value) : [value, value]),
  ...['foreign', 7, 'text', null, undefined].map((data) => () => new Handle(data)),
];

const message = (field: unknown, other: unknown = null) => ({ type: 'message', field, other });

function attempt<T>(work: () => T): T | string {
  try {
    return work();
  } catch (error) {
    return (error as Error).message;
  }
}

test.each(Object.entries(FIELDS))(
  '%s takes the fast path, with the same bytes, copies and errors',
  async (_name, make) => {
    const [withClasses, without] = [
      { inspector: nodeInspector, references },
      { inspector: valueInspector(util), references },
    ];
    const [fast, walking, decoder] = [new Encoder(withClasses), new Encoder(without), new Decoder({ references })];
    const copier = new Copier(withClasses);
    const [bytes, expected] = [new Uint8Array(1 << 20), new Uint8Array(1 << 20)];
    let sent = 0;
    const warmUp = (count: number): void => {
      for (const end = sent + count; sent < end; sent++) {
        const value = message(make(sent, sent % 3 === 0 ? 'text' : sent));
        decoder.decode(bytes, 0, fast.encodeInto(value, bytes, 0, bytes.length));
        walking.encodeInto(value, bytes, 0, bytes.length);
        copier.copy(value);
      }
    };
    const compare = (value: unknown, limit = bytes.length): void => {
      warmUp(PAUSE_AFTER_MISS + 1);
      const end = attempt(() => fast.encodeInto(value, bytes, 0, limit));
      expect(end).toBe(attempt(() => walking.encodeInto(value, expected, 0, limit)));
      const [copy, reference] = [copier, new Copier(without)].map((each) => attempt(() => each.copy(value)));
      expect(util.isDeepStrictEqual(copy, reference)).toBe(true);
      if (typeof end === 'string' || end === -1) return;
      expect(Buffer.compare(bytes.subarray(0, end), expected.subarray(0, end))).toBe(0);
      decoder.decode(bytes, 0, end);
    };

    warmUp(8 * WALKS_BEFORE_CODE);
    for (let n = 0; n < 20; n++) {
      const end = fast.encodeUsual(message(make(n, n)), bytes, 0, bytes.length);
      expect(end, `the end of value ${n}`).toBeGreaterThan(0);
      expect(decoder.decode(bytes, 0, end)).toStrictEqual(message(make(n, n)));
      compare(message(make(n, n)), 3 * n);
    }
    for (let n = 0; n < 5; n++) {
      for (const change of CHANGES) compare(message(change(make(n, n))));
      const twice = make(n, n);
      compare(message(twice, twice));
      compare(message(make(n, twice)));
    }
    const scalar = fc.oneof(fc.double(), fc.integer(), fc.string({ unit: 'binary' }), fc.constantFrom(null, undefined));
    const property = fc.property(fc.nat(), fc.oneof(scalar, dubious), (n, x) => compare(message(make(n, x))));
    await fc.assert(property, { numRuns: repetitions(60) });
  },
);
