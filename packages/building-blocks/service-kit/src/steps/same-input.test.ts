import { isDeepStrictEqual } from 'node:util';
import { serialize } from 'node:v8';
import { expect, it } from 'vitest';
import { isSameInput } from './same-input.ts';

it('agrees with isDeepStrictEqual', () => {
  const cycle = (tag: number) => {
    const node = { tag, next: {} };
    return Object.assign(node, { next: { node } });
  };
  const shared = { a: 1 };
  const values = () => [
    ...[0, -0, '0', '-0', 0n, Number.NaN, null, undefined, [], {}, [undefined], [1, 2], [2, 1], cycle(1), cycle(2)],
    ...[{ a: 1, b: 2 }, { b: 2, a: 1 }, { a: 2, b: 1 }, [shared, shared], [{ a: 1 }, { a: 1 }]],
    ...[new Set([{ a: 1 }, 2]), new Set([2, { a: 1 }]), new Map([[1, 2]]), new Map([[2, 1]])],
    ...[new Date(1), new Date(2), Uint8Array.of(1), Int8Array.of(1), new Error('a'), new Error('b')],
  ];
  const table = (same: (a: unknown, b: unknown) => boolean) => values().map((a) => values().map((b) => same(a, b)));
  expect(table((a, b) => isSameInput(a, b, serialize))).toEqual(table(isDeepStrictEqual));
});

it('compares graphs with 2 ** 60 paths', () => {
  const graph = (leaf: number) => Array.from({ length: 60 }).reduce((node) => [node, node], leaf);
  expect([1, 2].map((leaf) => isSameInput(graph(1), graph(leaf), serialize))).toEqual([true, false]);
});
