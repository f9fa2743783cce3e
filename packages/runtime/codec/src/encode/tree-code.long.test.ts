/**
 * Checks that the fast path and the walk produce the same bytes and errors, and that cached strings decode correctly.
 */
import * as util from 'node:util';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Decoder } from '../decode/decoder.ts';
import { nodeInspector } from '../testing/node-inspector.fixture.ts';
import { valueInspector } from '../values/inspector.ts';
import { Encoder } from './encoder.ts';
import { PAUSE_AFTER_MISS, TREES_MAX, WALKS_BEFORE_CODE } from './tree-code.ts';

const entry = (data: unknown = 'x') => ({ term: 1, data });
const message = (n: unknown = 1, entries: unknown = [entry(), entry()], last: unknown = entry()) => ({
  type: 'append',
  n,
  entries,
  last,
});

class Watched extends Encoder {
  hasWalked = false;

  override write(...parameters: Parameters<Encoder['write']>): number {
    this.hasWalked = true;
    return super.write(...parameters);
  }
}

function outcome(encoder: Encoder, value: unknown, limit: number): Uint8Array | string {
  const bytes = new Uint8Array(limit + 16).fill(0xee);
  try {
    const end = encoder.encodeInto(value, bytes, 0, limit);
    if (bytes.subarray(limit).some((byte) => byte !== 0xee)) return 'wrote beyond its limit';
    return end === -1 ? 'does not fit' : bytes.slice(0, end);
  } catch (error) {
    return (error as Error).message;
  }
}

/** Warms up two encoders with the same values. The second has no hidden classes, so it always uses the walk. */
function practised() {
  const [fast, walking] = [new Watched({ inspector: nodeInspector }), new Encoder({ inspector: valueInspector(util) })];
  const decoder = new Decoder();
  const practise = (count: number): void => {
    for (let sent = 0; sent < count; sent++) {
      const value = message(sent % 2 === 0 ? 1 : 'a');
      const frame = fast.encode(value);
      decoder.decode(frame, 0, frame.length);
      walking.encode(value);
    }
  };
  practise(2 * WALKS_BEFORE_CODE);
  /** Checks that both encoders agree, and returns whether the fast path was used. */
  const agree = (value: unknown, limit = 4_096): boolean => {
    practise(PAUSE_AFTER_MISS + 4);
    fast.hasWalked = false;
    const made = outcome(fast, value, limit);
    expect(made).toEqual(outcome(walking, value, limit));
    if (typeof made !== 'string') expect(decoder.decode(made, 0, made.length)).toEqual(value);
    return !fast.hasWalked;
  };
  return { fast, walking, agree };
}

test('a value like many earlier ones takes the fast path and encodes to the same bytes', async () => {
  const { agree } = practised();
  const edges = fc.constantFrom(0, -0, 63, 64, 255, 256, 65_535, 65_536, 2 ** 31 - 1, 2 ** 31, null, undefined, true);
  const scalar = fc.oneof(edges, fc.integer(), fc.double(), fc.string({ unit: 'binary', maxLength: 14 }));
  const tag = fc.oneof(fc.constant('append'), fc.stringMatching(/^app[a-e]{0,10}$/));
  const list = fc.array(fc.oneof(scalar, scalar.map(entry)), { maxLength: 30 });
  await fc.assert(
    fc.property(tag, scalar, list, (type, n, entries) => {
      agree(Object.assign(message(n, [...entries]), { type }));
    }),
    { numRuns: 300 },
  );
  expect([agree(message()), agree(message(70_000, [], null)), agree(message('é', [entry(false)]))]).not.toContain(
    false,
  );
});

test('a string that differs from the cached one in any single character decodes correctly', () => {
  for (const usual of ['abc', 'abcdefg', 'abcdefgh', 'abcdefghijk']) {
    const [encoder, decoder] = [new Encoder({ inspector: nodeInspector }), new Decoder()];
    const send = (text: string): void => {
      const frame = encoder.encode({ [usual]: text });
      expect(decoder.decode(frame, 0, frame.length)).toEqual({ [usual]: text });
    };
    for (let sent = 0; sent < 20; sent++) send(usual);
    // Start in the middle, because the cache follows only the first few changes.
    for (let step = 0; step < usual.length; step++) {
      const at = (4 + step) % usual.length;
      send(usual);
      send(`${usual.slice(0, at)}_${usual.slice(at + 1)}`);
    }
  }
});

test('any other value falls back to the walk', () => {
  const { agree } = practised();
  const twice = entry();
  const cycle = message();
  cycle.last = cycle;
  const others = [
    message(1, [twice, twice]),
    message(1, [twice], twice),
    cycle,
    message(1n),
    message(() => 1),
    message(1, [new Proxy(entry(), {})]),
    message(1, new Proxy([], {})),
    new Proxy(message(), {}),
    Object.assign(message(), { 3: 1 }),
    message(1, [Object.assign(entry(), { 3: 1 })]),
    message(1, [Object.assign(entry(), { [Symbol()]: 1 })]),
    message(1, Object.assign([], { added: 1 })),
    message(1, [Object.defineProperty(entry(), 'data', { get: () => 'x', enumerable: true })]),
  ];
  for (const other of others) expect([agree(message()), agree(other)]).toEqual([true, false]);
});

test('the fast path respects every limit', () => {
  const { agree } = practised();
  for (let limit = 0; limit < 48; limit++) agree(message(70_000), limit);
  expect(agree(message(70_000), 48)).toBe(true);
});

test('the fast path does not use a shape that must be announced again', () => {
  const { fast, walking, agree } = practised();
  for (const renew of ['announceAnew', 'reset'] as const) {
    fast[renew]();
    walking[renew]();
    expect(agree(message())).toBe(true);
  }
});

/** Warms up with values from `make`, then returns which of the next `count` values took the fast path. */
function unwalked(make: (n: number) => unknown, count: number, before: readonly object[] = []): boolean[] {
  const [fast, walking] = [new Watched({ inspector: nodeInspector }), new Encoder({ inspector: valueInspector(util) })];
  const decoder = new Decoder();
  const send = (value: unknown): boolean => {
    fast.hasWalked = false;
    const frame = fast.encode(value);
    if (Buffer.compare(frame, walking.encode(value)) !== 0)
      throw new Error('The fast path and the walk produced different bytes.');
    if (!util.isDeepStrictEqual(decoder.decode(frame, 0, frame.length), value))
      throw new Error('The decoded value differs from the original.');
    return !fast.hasWalked;
  };
  for (const value of before) send(value);
  const known = 8 * WALKS_BEFORE_CODE * count;
  return Array.from({ length: known + count }, (_, n) => send(make(n))).slice(known);
}

/** Each shape comes from its own object literal, as in a real program. All have the same first key. */
const kinds = (count: number) =>
  Array.from({ length: count }, (_, kind) => new Function('n', `return { type: 'k${kind}', f${kind}: n }`));

test('a few alternating shapes all take the fast path, in any order', () => {
  const makers = kinds(TREES_MAX);
  for (const step of [1, TREES_MAX - 1])
    expect(unwalked((n) => makers[(n * step) % TREES_MAX]?.(n), TREES_MAX)).not.toContain(false);
});

test('only TREES_MAX shapes take the fast path at a time', () => {
  const makers = kinds(TREES_MAX + 1);
  const fast = unwalked((n) => makers[n % makers.length]?.(n), makers.length);
  expect(fast.filter((isFast) => isFast).length).toBe(TREES_MAX);
});

test('a shape with a two-byte id takes the fast path', () => {
  const others = kinds(40).flatMap((make) => [make(0), make(0)]);
  expect(unwalked((n) => message(n), 1, others)).toEqual([true]);
});

test('the function is regenerated when the values change permanently', () => {
  const former = Array.from({ length: 2 * WALKS_BEFORE_CODE }, () => message());
  expect(unwalked((n) => message(n, [{ other: n }]), 1, former)).toEqual([true]);
});

test('a recursive shape takes the fast path unless it is deeply nested', () => {
  const chain = (length: number): object | null => (length === 0 ? null : { n: length, next: chain(length - 1) });
  expect(unwalked((n) => chain(n < 8 * WALKS_BEFORE_CODE ? 5 : 40), 1)).toEqual([true]);
  expect(unwalked((n) => chain(n < 8 * WALKS_BEFORE_CODE ? 5 : 60), 1)).toEqual([false]);
});

test('a short string round-trips with any character at any position', () => {
  const [encoder, decoder] = [new Encoder({ inspector: nodeInspector }), new Decoder()];
  for (let length = 1; length <= 20; length++) {
    const ascii = 'abcdefghijklmnopqrstuvwxyz'.slice(0, length);
    for (let at = 0; at < length; at++) {
      for (const other of ['\0', '\x7f', '\x80', '\u0100', '\u8041', '\ud800']) {
        const text = ascii.slice(0, at) + other + ascii.slice(at + 1);
        const frame = encoder.encode(text);
        expect(decoder.decode(frame, 0, frame.length)).toBe(text);
      }
    }
  }
});
