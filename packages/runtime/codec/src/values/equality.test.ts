import * as util from 'node:util';
import { runInNewContext } from 'node:vm';
import { registerClass } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { decodeValue, encodeValue, isSameValue, move, share, valueInspector } from '../index.ts';

class Money {
  readonly #cents: number;
  constructor(cents: number) {
    this.#cents = cents;
  }
  get cents(): number {
    return this.#cents;
  }
}
registerClass('equality.Money', Money, { encode: ({ cents }) => cents, decode: (cents) => new Money(cents) });

/** Returns the first node of a cycle through nodes with these names. */
function ring(...names: string[]): object {
  const nodes = names.map((name) => ({ name, next: {} }));
  for (const [index, node] of nodes.entries()) node.next = nodes[(index + 1) % nodes.length] as object;
  return nodes[0] as object;
}

const distinct = (): unknown[] => [
  ...[0, -0, 0n, '0', '', Number.NaN, null, undefined, false],
  ...[[], [undefined], new Array(1), new Array(2 ** 30), [0], [1, 2], [2, 1]],
  ...[{}, { a: undefined }, { b: undefined }, { 0: 0 }, Object.create(null)],
  ...[new Map(), new Map([[0, 0]]), new Map([[{}, 1]]), new Map([[{}, 2]])],
  ...[new Set(), new Set([0]), new Set([{}]), new Set([{}, {}]), new Set([[1], [1], [2]]), new Set([[1], [2], [2]])],
  ...[new Date(0), new Date(1), new Date(Number.NaN), /a/, /a/g, Object.assign(/a/g, { lastIndex: 1 })],
  ...[Uint8Array.of(1), Uint8Array.of(2), Int8Array.of(1), Buffer.of(1), Uint8Array.of(1).buffer],
  ...[new Error('a'), new Error('b'), new TypeError('a'), new Error('a', { cause: 1 }), new DOMException('a')],
  ...[new (class Custom extends Error {})('a'), Object.assign(new Error('a'), { code: 1 })],
  ...[new Money(1), new Money(2), new URL('http://a'), new URL('http://b'), new URLSearchParams('a=1')],
  ...[Temporal.PlainDate.from('2030-01-01'), Temporal.PlainDate.from('2030-01-02')],
  ...[ring('a'), ring('a', 'b'), ring('b', 'a'), ring('a', 'a', 'b')],
];

describe('isSameValue', () => {
  it.each([
    ['alone', (value: unknown) => value],
    ['in a list', (value: unknown) => [{ value }]],
    ['in an object of a Set', (value: unknown) => new Set([{ value }, {}])],
  ])('tells values apart, and equates each with its copy, %s', (_, wrap) => {
    const inspector = valueInspector(util);
    const copies = distinct().map((value) => decodeValue(encodeValue(wrap(value), { inspector })));
    for (const [index, value] of distinct().entries())
      expect(copies.flatMap((copy, at) => (isSameValue(wrap(value), copy) ? [at] : []))).toEqual([index]);
  });

  it('ignores order, sharing, realms and marks', () => {
    const one = { n: 1 };
    const pairs = [
      [
        { a: 1, b: 2 },
        { b: 2, a: 1 },
      ],
      [
        new Map<unknown, number>([
          ['a', 1],
          [{}, 2],
        ]),
        new Map<unknown, number>([
          [{}, 2],
          ['a', 1],
        ]),
      ],
      [
        [one, one],
        [{ n: 1 }, { n: 1 }],
      ],
      [ring('a', 'b'), ring('a', 'b', 'a', 'b')],
      [new Set([ring('a'), ring('b')]), new Set([ring('b', 'b'), ring('a')])],
      [runInNewContext('({ a: [new Date(1), new Map()] })'), { a: [new Date(1), new Map()] }],
      [
        [share(one), move(Uint8Array.of(1))],
        [one, Uint8Array.of(0, 1).subarray(1)],
      ],
    ];
    expect(pairs.map(([a, b]) => isSameValue(a, b))).toEqual(pairs.map(() => true));
  });

  it('finishes for values with very many paths or levels', () => {
    const nested = (levels: number, leaf: unknown) =>
      Array.from({ length: levels }).reduce((part) => [part, part], leaf);
    expect([1, 2].map((leaf) => isSameValue(nested(20_000, 1), nested(20_000, leaf)))).toEqual([true, false]);
    expect([1, 2].map((leaf) => isSameValue(new Set([nested(99, 1)]), new Set([nested(99, leaf)])))).toEqual([
      true,
      false,
    ]);
  });

  it('compares references by their data, and other unsendable objects by identity', () => {
    const references = {
      is: (value: object) => value instanceof WeakRef,
      encode: (ref: object) => (ref as WeakRef<object>).deref(),
    };
    const [a, b, c] = [[1], [1], [2]].map((target) => new WeakRef(target));
    expect([isSameValue(a, b, references), isSameValue(a, c, references)]).toEqual([true, false]);
    expect([isSameValue([a], [a]), isSameValue([a], [b]), isSameValue(new Set([a]), new Set([b]))]).toEqual([
      true,
      false,
      false,
    ]);
  });
});
