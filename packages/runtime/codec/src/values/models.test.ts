/** Checks that comparing hidden classes accepts and rejects the same values as listing properties. */
import * as util from 'node:util';
import { repetitions } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Copier } from '../copy/copier.ts';
import { Decoder } from '../decode/decoder.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector } from '../testing/node-inspector.fixture.ts';
import type { HiddenClasses } from './hidden-classes.ts';
import { type ValueInspector, valueInspector } from './inspector.ts';
import { LISTINGS_PER_MODEL } from './models.ts';

type Send = (value: unknown) => unknown;

const WALKERS: Readonly<Record<string, (inspector: ValueInspector) => Send>> = {
  'an encoder': (inspector) => {
    const [encoder, decoder] = [new Encoder({ inspector }), new Decoder()];
    return (value) => {
      const frame = encoder.encode(value);
      return decoder.decode(frame, 0, frame.length);
    };
  },
  'a copier': (inspector) => {
    const copier = new Copier({ inspector });
    return (value) => copier.copy(value);
  },
};

/** A message with three containers: an object, an array and a nested object. */
const message = (n = 1) => ({ type: 'append', n, entries: [{ term: 1, data: 'x' }] });
const partsOf = (value: ReturnType<typeof message>): object[] => [value, value.entries, ...value.entries];

const define = (key: PropertyKey, descriptor: PropertyDescriptor) => (part: object) =>
  Reflect.defineProperty(part, key, { configurable: true, ...descriptor });
const SYMBOL = Symbol('added');
const KEYS = ['added', 'n', 'term', '0', '5', '4294967294', SYMBOL];

/** Mutations that a program can apply to an object or an array. */
const CHANGES: readonly ((part: object) => unknown)[] = [
  ...KEYS.flatMap((key) => [
    define(key, { value: 1, enumerable: true, writable: true }),
    define(key, { value: 1, enumerable: false, writable: true }),
    define(key, { get: () => 1, enumerable: true }),
    (part: object) => Reflect.set(part, key, 0.5),
    (part: object) => Reflect.deleteProperty(part, key),
  ]),
  Object.freeze,
  Object.seal,
  Object.preventExtensions,
  (part) => Reflect.setPrototypeOf(part, null),
  (part) => Reflect.setPrototypeOf(part, { inherited: 1 }),
  (part) => Object.create(part),
];

function outcome(send: Send, value: unknown): unknown {
  try {
    return { arrived: send(value) };
  } catch (error) {
    return { refused: (error as Error).message };
  }
}

describe.each(Object.entries(WALKERS))('%s', (_name, walker) => {
  /** Sends enough values to build models. `spared` counts the parts of a value that matched a model. */
  function practised(make: () => unknown = message) {
    const classes = nodeInspector.hiddenClasses?.() as HiddenClasses;
    const models = new Set<object>();
    let same = 0;
    const counting: HiddenClasses = {
      isDescribed: (value) => classes.isDescribed(value),
      areSame(value, model) {
        models.add(model);
        const areSame = classes.areSame(value, model);
        if (areSame) same++;
        return areSame;
      },
    };
    const send = walker({ ...nodeInspector, hiddenClasses: () => counting });
    const practise = (makeOne: () => unknown): void => {
      for (let sent = 0; sent < 3 * LISTINGS_PER_MODEL; sent++) send(makeOne());
    };
    const spared = (value: unknown): number => {
      same = 0;
      expect(send(value)).toEqual(value);
      return same;
    };
    practise(make);
    return { send, practise, spared, models };
  }

  test('does not load hidden classes for the first few values', () => {
    const send = walker({ ...nodeInspector, hiddenClasses: () => expect.unreachable() });
    for (let sent = 1; sent < LISTINGS_PER_MODEL; sent++) expect(send(message(sent))).toEqual(message(sent));
  });

  test('skips listing properties for a value like many earlier ones', () => {
    // Other tests put holes in the arrays of `message`, after which V8 may create all of them in that form.
    const order = () => ({ customer: 'ada', total: 1, lines: [{ quantity: 1, article: 'x' }] });
    expect(practised(order).spared(order())).toBe(3);
  });

  test('rebuilds its model after an integer field starts holding fractions', () => {
    const reading = (level: number) => ({ gauge: walker.name, level });
    const { practise, spared } = practised(() => reading(1));
    practise(() => reading(0.5));
    expect([spared(reading(0.25)), spared(reading(2))]).toEqual([1, 1]);
  });

  test('accepts and rejects the same mutated messages as the listing path', async () => {
    const { send } = practised();
    const listing = walker(valueInspector(util));
    const changes = fc.array(fc.tuple(fc.nat(2), fc.constantFrom(...CHANGES)), { minLength: 1, maxLength: 3 });
    const agree = (made: readonly (readonly [part: number, change: (part: object) => unknown])[]): void => {
      const value = message();
      const parts = partsOf(value);
      for (const [part, change] of made) change(parts[part] as object);
      // Compare strings, because a matcher would iterate over the whole length of a sparse array.
      expect(util.inspect(outcome(send, value), { depth: 5 })).toBe(
        util.inspect(outcome(listing, value), { depth: 5 }),
      );
    };
    for (const change of CHANGES) for (const part of [0, 1, 2]) agree([[part, change]]);
    await fc.assert(fc.property(changes, agree), { numRuns: repetitions(2_000) });
  });

  test('accepts and rejects the same mutated flat messages as the listing path', () => {
    const flat = (): Record<string, unknown> => ({ type: 'inc', n: 1, note: null });
    const listing = walker(valueInspector(util));
    const holding = (note: unknown) => (value: object) => Object.assign(value, { note });
    for (const change of [...CHANGES, ...[() => {}, Symbol(), 5n, undefined, { nested: [1] }].map(holding)]) {
      const value = flat();
      change(value);
      expect(util.inspect(outcome(practised(flat).send, value))).toBe(util.inspect(outcome(listing, value)));
    }
    const nested = { ...flat(), note: {} };
    expect((practised(flat).send(nested) as typeof nested).note).not.toBe(nested.note);
    expect(() => practised(flat).send(new Proxy(flat(), {}))).toThrow('proxy');
  });

  test('rejects a property added to the object that its model was built from', () => {
    const value = message();
    const { send } = practised(() => value);
    for (const part of partsOf(value)) {
      Reflect.set(part, SYMBOL, 1);
      expect(() => send(value)).toThrow(/symbol key/);
      Reflect.deleteProperty(part, SYMBOL);
    }
  });

  test('rejects a property added to an object in dictionary mode', () => {
    const dictionary = () => {
      const value: { gone?: number; kept: number; too: number } = { gone: 0, kept: 1, too: 2 };
      delete value.gone;
      return value;
    };
    const { send } = practised(dictionary);
    expect(() => send(Object.assign(dictionary(), { [SYMBOL]: 1 }))).toThrow(/symbol key/);
  });

  test('does not treat properties added to a prototype as part of the value', () => {
    const { send } = practised(() => ({ own: 1, given: [1, 2, 3] }));
    const posing = Object.defineProperty({ own: 1 }, 'hidden', { value: 0 });
    const holey = Object.assign(new Array(3), { 0: 1, 2: 3 });
    let outcomes: unknown[];
    try {
      Reflect.set(Object.prototype, 'given', 7);
      outcomes = [outcome(send, posing)];
      Reflect.deleteProperty(Object.prototype, 'given');
      Reflect.set(Array.prototype, 1, 7);
      outcomes.push(Object.keys(send(holey) as object));
    } finally {
      Reflect.deleteProperty(Object.prototype, 'given');
      Array.prototype.length = 0;
    }
    expect(outcomes).toEqual([{ arrived: { own: 1 } }, ['0', '2']]);
  });

  test('does not run a getter again to build a model', () => {
    let [made, read] = [0, 0];
    const getter = { enumerable: true, get: () => ++read };
    practised(() => Object.defineProperty({ made: ++made }, 'read', getter));
    expect(read).toBe(made);
  });

  test('keeps no part of a message in a model', () => {
    const { models } = practised();
    const fields = [...models].flatMap((model) => Object.values(model));
    expect(fields).toContain(null);
    expect(fields.filter((field) => field !== null && typeof field !== 'number')).toEqual([]);
  });
});
