import { expect, it } from 'vitest';
import { type AnyShape, beside, type Core, stack } from './index.ts';

const volatile: Core<AnyShape> = { name: 'volatile', init: (_, durable) => durable, step() {} };
const stored: Core<AnyShape> = { ...volatile, fold: (_, record) => record };
const highest: Core<AnyShape> = { ...stored, progress: (count) => count, rebuild: (_, others) => Math.max(...others) };

const onBoth = (left: Core<AnyShape>, right: Core<AnyShape>) =>
  stack(volatile, beside(left, right) as never) as unknown as Core<AnyShape>;

it('rebuilds each part from the same part of the others, and adds up the progress', () => {
  const core = onBoth(highest, highest);
  const durable = core.rebuild?.({}, [[undefined, { left: 1, right: 5 }], [undefined, { left: 2 }], []]);
  expect(durable).toEqual([undefined, { left: 2, right: 5 }]);
  expect(core.progress?.(core.init({}, durable))).toBe(7);
});

it('rejects an older copy if any part does', () => {
  const parts = [stored, highest, { ...stored, rejectsOlderCopy: true }, { ...highest, rejectsOlderCopy: false }];
  expect(parts.map((part) => onBoth(part, stored).rejectsOlderCopy)).toEqual([undefined, true, true, undefined]);
  const lenient = { ...stored, rejectsOlderCopy: false };
  expect(parts.map((part) => onBoth(part, lenient).rejectsOlderCopy)).toEqual([undefined, true, true, false]);
});

it('cannot rebuild a member if one part with durable state cannot', () => {
  expect(onBoth(highest, stored).rebuild).toBeUndefined();
});
