import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it } from 'vitest';
import { bugs, upkeepBugs } from './durable.bug.ts';

for (const bug of [...bugs, ...upkeepBugs]) bug.prepare?.();
const { default: simulation } = await import('./durable.ts');
const { upkeep } = await import('./upkeep.ts');

const SEEDS_MAX = 50;

/** Both bugs need three stores in directories. */
const merging = (original: typeof simulation): typeof simulation => ({
  ...original,
  observed: (choose) =>
    Object.assign(original.observed?.(choose) as never, {
      move: 'backup',
      isSeparate: true,
      isOnRaft: { original: false, restored: false },
      staged: [],
    }),
});

it.each(bugs)('the durable simulation finds $id: $what', { timeout: 120_000 }, async ({ inject }) => {
  let seed = 0;
  while (
    !(await runProcesses(merging(inject(simulation)), new RandomChooser(seed))).violation?.property.startsWith(
      'every order',
    )
  )
    expect(++seed).toBeLessThan(SEEDS_MAX);
  expect((await runProcesses(merging(simulation), new RandomChooser(seed))).violation).toBeUndefined();
});

it.each(upkeepBugs)('the upkeep simulation finds that $what', async ({ inject, message }) => {
  let seed = 0;
  while (!(await runProcesses(inject(upkeep), new RandomChooser(seed))).violation?.message.includes(message))
    expect(++seed).toBeLessThan(2 * SEEDS_MAX);
  expect((await runProcesses(upkeep, new RandomChooser(seed))).violation).toBeUndefined();
});
