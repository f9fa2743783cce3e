import { type Kernel, loggerOf } from '@troupe/actors';
import { Defaults } from '@troupe/actors/internal';
import { expect, it } from 'vitest';
import { RING_BYTES_DEFAULT } from '../ring/memory.ts';
import { defaultRingBytes } from './ring-size.ts';

/** The first of `workers` worker nodes. */
function worker(workers: number, release: '0.3' | '0.4' | undefined) {
  const warnings: unknown[] = [];
  const log = loggerOf(() => (fields) => warnings.push(fields['supersededDefault']));
  const defaults = new Defaults({ options: { defaults: release }, host: { log } });
  const nodes = { placeable: () => Array.from({ length: 1 + workers }, String) };
  return { kernel: { index: 1, nodes, use: () => defaults } as unknown as Kernel, warnings };
}

it.each([2, 8, 9, 64, 256])(
  "keeps a worker's rings to %i workers within 4 MiB under the defaults of 0.4",
  (workers) => {
    const { kernel } = worker(workers, '0.4');
    expect(2 * (workers - 1) * defaultRingBytes(kernel, 2, false)).toBeLessThanOrEqual(4 * 2 ** 20);
    expect(defaultRingBytes(kernel, 0, false)).toBe(RING_BYTES_DEFAULT);
    expect(defaultRingBytes(kernel, 2, true)).toBe(RING_BYTES_DEFAULT);
  },
);

it.each([
  [8, undefined, []],
  [9, undefined, ['budgetsRings']],
  [64, '0.3', []],
] as const)(
  'keeps the size of 0.3 for %i workers and the defaults %s, and warns of %j (budgetsRings)',
  (workers, release, expected) => {
    const { kernel, warnings } = worker(workers, release);
    expect(defaultRingBytes(kernel, 2, false)).toBe(RING_BYTES_DEFAULT);
    expect(warnings).toEqual(expected);
  },
);
