import { expect, it } from 'vitest';
import { MemoryGuard } from './memory-guard.ts';

it('lets a small store grow beside a large application, until memory is critical', () => {
  const now = { time: 0, size: 0, used: 0 };
  const memory = () => ({ level: 'full', resource: 'heap', used: now.used, limit: 1_000 });
  const host = { clock: { now: () => (now.time += 100) }, memory };
  const guard = new MemoryGuard({ cell: { kernel: { host } } } as never, () => now.size);
  const isFull = (size: number, used: number): boolean => {
    Object.assign(now, { size, used });
    return guard.isFull();
  };
  expect([isFull(0, 850), isFull(29, 900), isFull(4, 960)]).toEqual([false, false, false]);
  expect([isFull(30, 900), isFull(29, 960)]).toEqual([true, true]);
});
