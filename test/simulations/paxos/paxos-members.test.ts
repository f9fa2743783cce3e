import { coreRunnable, RandomChooser } from '@troupe/sim';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { expect, it } from 'vitest';

const loaded = await loadSimulation('paxos-members');
const SEEDS = 12;

it.each(loaded.bugs)('finds $id: $what', { timeout: 120_000 }, async ({ id }) => {
  const run = (simulation: typeof loaded.simulation, seed: number) =>
    coreRunnable(simulation).run(new RandomChooser(seed));
  let seed = 0;
  while (seed < SEEDS && (await run(injectBug(loaded, id), seed)).violation === undefined) seed++;
  expect(seed).toBeLessThan(SEEDS);
  expect((await run(loaded.simulation, seed)).violation).toBeUndefined();
});
