import { atOnce } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import { exactHashOf } from './exact-hash.ts';

const hash = (state: unknown) => atOnce(exactHashOf(state));
const [a, b] = [['a', 1] as const, ['b', 2] as const];

it.each([
  [new Map([a, b]), new Map([b, a])],
  [
    [a, b],
    [b, a],
  ],
  [Object.fromEntries([a, b]), Object.fromEntries([b, a])],
  [new Set([1]), [1]],
  [{ at: new Date(1) }, { at: new Date(2) }],
  [{ id: 1 }, { id: 1n }],
  [Uint8Array.of(1), Uint8Array.of(2)],
  [new Error('a'), new Error('b')],
])('tells %o from %o', (first, second) => {
  expect(hash(first)).not.toBe(hash(second));
  expect(hash(first)).toBe(hash(structuredClone(first)));
});

it('hashes a cycle', () => {
  const state = { self: {}, total: 1 };
  state.self = state;
  expect(hash(state)).toBeTypeOf('number');
});

it.each([new (class Account {})(), new WeakMap(), () => 1])('has no hash for a state with %o', (value) => {
  expect(hash({ cache: 1, list: [value] })).toBeUndefined();
});
