import { expect, it } from 'vitest';
import type { EntityChange } from '../store/entity-store.ts';
import { packChanges, unpackChanges } from './packed-changes.ts';

it('keeps the contents and the order of plain and other changes', () => {
  const variants: Partial<EntityChange>[] = [
    {},
    { record: undefined },
    { dueAt: 0 },
    { record: new Uint8Array(2_000) },
    { record: new Uint8Array(0) },
    { items: [['a', undefined]] },
    { clearItems: true },
    { expected: new Uint8Array(0) },
    { dueAt: 2 ** 45, record: Uint8Array.of(1, 2, 3).subarray(1) },
  ];
  const changes = variants.map((variant, n) => ({
    ...{ type: `T${n}`, key: `k${n}`, shard: n, epoch: 2 ** 40 + n, record: Uint8Array.of(n), dueAt: undefined },
    ...variant,
  }));
  expect(unpackChanges(structuredClone(packChanges(changes)))).toEqual(changes);
});
