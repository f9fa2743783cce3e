import { Defaults } from '@troupe/actors/internal';
import { expect, it } from 'vitest';
import { MemoryGuard } from './memory-guard.ts';

function ownerOn(host: object, options: object = {}): never {
  const defaults = new Defaults({ host, options } as never);
  return { cell: { kernel: { host, use: () => defaults } } } as never;
}

it.each([
  [undefined, false, ['strictMemoryGuard']],
  ['0.3', false, []],
  ['0.4', true, []],
])('with the defaults %s, a store without memory is full: %s (strictMemoryGuard)', (defaults, isFull, expected) => {
  const warnings: { supersededDefault?: string }[] = [];
  const host = {
    clock: { now: () => 0 },
    memory: (_reserve: number, isStrict: boolean) => ({ level: isStrict ? 'full' : 'high', isStrict }),
    log: { warn: (fields: object) => warnings.push(fields) },
  };
  expect(new MemoryGuard(ownerOn(host, { defaults }), () => undefined).isFull()).toBe(isFull);
  expect(warnings.flatMap((fields) => fields.supersededDefault ?? [])).toEqual(expected);
});

it('lets a small store grow beside a large application, until memory is critical', () => {
  const now = { time: 0, size: 0, used: 0 };
  const memory = () => ({ level: 'full', resource: 'heap', used: now.used, limit: 1_000 });
  const host = { clock: { now: () => (now.time += 100) }, memory };
  const guard = new MemoryGuard(ownerOn(host), () => now.size);
  const isFull = (size: number, used: number): boolean => {
    Object.assign(now, { size, used });
    return guard.isFull();
  };
  expect([isFull(0, 850), isFull(29, 900), isFull(4, 960)]).toEqual([false, false, false]);
  expect([isFull(30, 900), isFull(29, 960)]).toEqual([true, true]);
});

it('logs one warning for all stores of a node that is low on memory, and repeats it later', () => {
  let time = 0;
  const warnings: string[] = [];
  const host = {
    clock: { now: () => (time += 100) },
    memory: () => ({ level: 'high', resource: 'heap', used: 63 * 2 ** 20, limit: 64 * 2 ** 20 }),
    log: { warn: (_fields: object, message: string) => warnings.push(message) },
  };
  const guards = [1, 2].map(() => new MemoryGuard(ownerOn(host), () => time));
  expect([...guards, ...guards].some((guard) => guard.isFull())).toBe(false);
  expect(warnings).toEqual([expect.stringContaining('63 of the 64 MiB')]);
  time += 3_600_000;
  for (const guard of guards) guard.isFull();
  expect(warnings).toHaveLength(2);
});
