import { coreRunnable, RandomChooser } from '@troupe/sim';
import { expect, it } from 'vitest';
import { bugs } from './cluster.bug.ts';
import simulation from './cluster.ts';

const SEEDS = 60;
const IN_ORDER = 'writes arrive once and in order within a session';

/** For each bug, a seed that finds it and the property that it breaks. */
const FOUND: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'cluster-2': [0, 'all processes agree on each view'],
  'cluster-3': [15, 'a broker outage evicts no process'],
  'cluster-4': [0, 'all processes agree on each view'],
  'cluster-12': [1, IN_ORDER],
  'cluster-13': [4, IN_ORDER],
  'cluster-14': [6, 'a stalled consumer buffers at most one window'],
};

it(`keeps every property and reaches every goal in ${SEEDS} seeds`, { tags: 'full' }, async () => {
  const runnable = coreRunnable(simulation);
  const reached = new Set<string>();
  for (let seed = 0; seed < SEEDS; seed++) {
    const outcome = await runnable.run(new RandomChooser(seed));
    expect(outcome.violation, `seed ${seed}`).toBeUndefined();
    for (const goal of outcome.reached) reached.add(goal);
  }
  expect(reached).toEqual(new Set(Object.keys(simulation.sometimes ?? {})));
});

it.each(bugs)('finds $id: $what', { tags: 'full' }, async ({ id, inject }) => {
  const [seed, property] = FOUND[id] as readonly [number, string];
  const { violation } = await coreRunnable(inject(simulation)).run(new RandomChooser(seed));
  expect(violation?.property).toBe(property);
});
