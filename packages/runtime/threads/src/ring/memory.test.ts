import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { assertRingMemory, budgetedRingBytes, createRingMemory } from './memory.ts';

it('ring memory may come from another realm, as it does when a test runner uses a VM context', () => {
  const Foreign = runInNewContext('SharedArrayBuffer') as SharedArrayBufferConstructor;
  const foreign = (memory: SharedArrayBuffer): SharedArrayBuffer => {
    const copy = new Foreign(memory.byteLength);
    new Uint8Array(copy).set(new Uint8Array(memory));
    return copy;
  };
  const { control, data, shapes, spill } = createRingMemory(1024, { redelivers: true });
  const parts = { control, data, shapes: shapes as SharedArrayBuffer, spill: spill as SharedArrayBuffer };
  const memory = Object.fromEntries(Object.entries(parts).map(([name, part]) => [name, foreign(part)]));
  expect(memory['control']).not.toBeInstanceOf(SharedArrayBuffer);
  assertRingMemory(memory as typeof parts);
});

it('the rings between workers shrink as workers are added', () => {
  expect([2, 8, 9, 64, 256].map((workers) => budgetedRingBytes(workers) / 1024)).toEqual([256, 256, 128, 32, 8]);
});
