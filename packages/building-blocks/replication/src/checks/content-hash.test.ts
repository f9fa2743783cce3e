import { atOnce } from '@troupe/state-machine';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { contentDifference, contentHashOf, TooManyObjects } from './content-hash.ts';
import { PrivateFields } from './private-fields.ts';
import { differenceOf } from './state-difference.ts';

class Box {
  readonly #content: unknown;
  constructor(content: unknown) {
    this.#content = content;
  }
  get content(): unknown {
    return this.#content;
  }
}

const detailOf = (a: unknown, b: unknown) => contentDifference(atOnce(contentHashOf(a)), atOnce(contentHashOf(b)));

const LEAVES: readonly (() => unknown)[] = [
  ...[0, 1, 0.5, Number.NaN, 0n, '0', '', true, null, undefined].map((leaf) => () => leaf),
  ...['\ud800', '\ud801'].map((half) => () => half.repeat(70)),
  ...[0, 1].flatMap((n) => [
    () => new Date(n),
    () => Uint8Array.of(n),
    () => Buffer.of(n),
    () => new Array(n),
    () => new RegExp(`${n}`),
    () => new Set([n, 'x']),
    () => new Set(['x', n]),
    () => new Temporal.Instant(BigInt(n)),
    () => Object.assign(new Array(3_000).fill(0), { name: n }),
    () => () => n,
  ]),
];
const WRAPPERS: readonly ((inner: unknown) => unknown)[] = [
  (inner) => [inner],
  (inner) => [inner, inner],
  (inner) => [0, inner],
  (inner) => [inner, 0],
  (inner) => ({ a: inner, b: 1 }),
  (inner) => ({ b: 1, a: inner }),
  (inner) => ({ a: 1, b: inner }),
  (inner) => new Map([['a', inner]]),
  (inner) => new Map([[{ key: 1 }, inner]]),
  (inner) => new Set([inner]),
  (inner) => new Box(inner),
  ...[127, 253, 254, 255, 510].map((length) => (inner: unknown) => [...new Array(length).fill(0), inner]),
  (inner) => Array.from({ length: 700 }).reduce((next) => ({ next }), inner),
];

it('finds a difference exactly if a comparison of both states does', async () => {
  const recipe = fc.tuple(fc.constantFrom(...LEAVES), fc.array(fc.constantFrom(...WRAPPERS), { maxLength: 3 }));
  await fc.assert(
    fc.property(recipe, recipe, fc.nat(2), ([leaf, wrappers], [otherLeaf, otherWrappers], varied) => {
      const a = wrappers.reduce((inner, wrap) => wrap(inner), leaf());
      const b = (varied === 1 ? otherWrappers : wrappers).reduce(
        (inner, wrap) => wrap(inner),
        (varied === 2 ? otherLeaf : leaf)(),
      );
      // A comparison finds a function in a set only by its identity.
      fc.pre(
        [leaf, otherLeaf].every((each) => typeof each() !== 'function') || !wrappers.includes(WRAPPERS[9] as never),
      );
      using privateFields = new PrivateFields();
      const isChanged = atOnce(differenceOf(a, b, false, privateFields))?.kind === 'changed';
      expect(detailOf(a, b) !== undefined).toBe(isChanged);
    }),
    { numRuns: 200 },
  );
});

it('names the field that differs', () => {
  expect(detailOf({ count: 1, banned: new Set([1]) }, { count: 1, banned: new Set() })).toContain('state.banned ');
});

it('ignores which objects are shared, also if a copy of each would be too large', () => {
  const doubled = (leaf: number) => Array.from({ length: 60 }).reduce((inner) => [inner, inner], leaf);
  expect(detailOf(doubled(1), [(doubled(1) as unknown[])[0], (doubled(1) as unknown[])[1]])).toBeUndefined();
  expect(detailOf(doubled(1), doubled(2))).toBeDefined();
});

it('ignores where a cycle is entered, but not its order', () => {
  const ring = (ids: number[], indexed: number[]) => {
    const nodes = ids.map((id) => ({ id, next: {} }));
    for (const [at, node] of nodes.entries()) node.next = nodes[(at + 1) % nodes.length] as object;
    return new Map(indexed.map((id) => [id, nodes[ids.indexOf(id)]]));
  };
  expect(detailOf(ring([1, 2, 3], [1, 2, 3]), ring([1, 2, 3], [3, 1, 2]))).toBeUndefined();
  expect(detailOf(ring([1, 2, 3], [1, 2, 3]), ring([1, 3, 2], [1, 2, 3]))).toBeDefined();
});

it('reads to the end of a long chain of private fields', () => {
  const chain = (last: number) => Array.from({ length: 3_000 }).reduce((next) => new Box(next), last);
  expect(detailOf(chain(1), chain(1))).toBeUndefined();
  expect(detailOf(chain(1), chain(2))).toBeDefined();
});

it('ignores a change to an object that both states share', () => {
  const [metrics, shared] = [{ restores: 0 }, new WeakMap<object, number>()];
  const before = atOnce(contentHashOf({ metrics, own: [1] }, { shared }));
  metrics.restores++;
  expect(contentDifference(before, atOnce(contentHashOf({ metrics, own: [1] }, { shared })))).toBeUndefined();
  expect(contentDifference(before, atOnce(contentHashOf({ metrics, own: [2] }, { shared })))).toContain('state.own');
});

it('needs memory only for the objects that are not small trees', () => {
  const rows = Array.from({ length: 5_000 }, (_, id) => ({ id, tags: ['a'] }));
  expect(() => atOnce(contentHashOf({ rows }, { bytesMax: 10_000 }))).not.toThrow();
  for (const row of rows) Object.assign(row, { rows });
  expect(() => atOnce(contentHashOf({ rows }, { bytesMax: 10_000 }))).toThrow(TooManyObjects);
});
