/** Builds the values that programs only describe. */
import { encodeValue } from '@troupe/entity/extension';
import type { Run } from '../model/run.ts';
import { type Input, sizeOf } from './program.ts';

/** Neighbours are easily confused. */
const LEAVES: readonly unknown[] = [
  ...[0, -0, '-0', null, undefined, {}, [], new Set(), new Map(), new Date(0), new Date(1)],
  ...[Uint8Array.of(1), Uint8Array.of(2), 1, '1'],
];

type Order = <T>(items: T[]) => T[];

const CONTAINERS: readonly ((part: unknown, order: Order) => unknown)[] = [
  (part) => [part, 'other'],
  (part) => ['other', part],
  (part, order) => new Set(order([[part], 'other'])),
  (part, order) => new Map(order(Object.entries({ part, other: 1 }))),
  (part, order) => Object.fromEntries(order(Object.entries({ part, other: 1 }))),
  (cause, order) => Object.assign(new Error('first', { cause }), { stack: order([1, 2]).join() }),
  (cause, order) => Object.assign(new Error('second', { cause }), { stack: order([1, 2]).join() }),
  (part, order) => {
    const shared = [part];
    return { first: shared, second: order([shared, [part]])[0] };
  },
  ...[true, false].map((returnsToOuter) => (part: unknown) => {
    const outer = { inner: { part, back: {} } };
    outer.inner.back = returnsToOuter ? outer : outer.inner;
    return outer;
  }),
];

/** Returns the index of a leaf, followed by those of the containers around it. */
export const newShape = (run: Run): number[] => [
  run.choose('leaf', LEAVES.length),
  ...run.several(3, () => run.choose('container', CONTAINERS.length)),
];

export function similarShape(run: Run, shape: readonly number[]): number[] {
  const at = run.choose('changed part', shape.length);
  return shape.with(at, ((shape[at] as number) + 1) % (at === 0 ? LEAVES : CONTAINERS).length);
}

/** Equal shapes give equal inputs, whose encodings differ if one of them is reordered. */
export function inputOf({ program, tenant, shape: [leaf = 0, ...around] }: Input, isReordered = false): object {
  const order: Order = (items) => (isReordered ? items.reverse() : items);
  const value = around.reduce((part, index) => CONTAINERS[index]?.(part, order), LEAVES[leaf]);
  return Object.fromEntries(order(Object.entries({ program, tenant, value })));
}

const PADDING = '\t';
const HEADER_BYTES = encodeValue('payload', PADDING.repeat(2 ** 16)).length - 2 ** 16;

/** Pads a text to the encoded size that it names. */
export const expand = (text: string): string => text.padEnd(sizeOf(text) - HEADER_BYTES, PADDING);

/** Reverses `expand`, and removes the random suffixes from the ids of children. */
export function textOf(value: unknown): string {
  const whole = String(value);
  const [text = ''] = whole.split(PADDING, 1);
  return expand(text).length === whole.length ? text.replace(/~[\w-]{16}/g, '~') : `${text} of ${whole.length}`;
}
