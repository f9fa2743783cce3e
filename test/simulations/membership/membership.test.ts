import { coreRunnable, RandomChooser } from '@troupe/sim';
import { repetitions } from '@troupe/test/repetitions';
import { expect, it } from 'vitest';
import { bugs } from './membership.bug.ts';
import simulation from './membership.ts';

const SEEDS = 150;
const GOALS = new Set(Object.keys(simulation.sometimes ?? {}));

/** For each bug, a seed that finds it and the property that it breaks. */
const FOUND: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'membership-1': [11, 'views converge'],
  'membership-2': [3, 'views converge'],
  'membership-3': [37, 'no live member is removed in a synchronous period'],
  'membership-4': [56, 'at most one side of a split survives'],
};

it(`keeps every property and reaches every goal in ${SEEDS} seeds`, { tags: 'full' }, async () => {
  const runnable = coreRunnable(simulation);
  const reached = new Set<string>();
  for (let seed = 0; seed < SEEDS && (seed < repetitions(SEEDS) || reached.size < GOALS.size); seed++) {
    const outcome = await runnable.run(new RandomChooser(seed));
    expect(outcome.violation, `seed ${seed}`).toBeUndefined();
    for (const goal of outcome.reached) reached.add(goal);
  }
  expect(reached).toEqual(GOALS);
});

it.each(bugs)('finds $id: $what', { tags: 'full' }, async ({ id, inject }) => {
  const [seed, property] = FOUND[id] as readonly [number, string];
  const { violation } = await coreRunnable(inject(simulation)).run(new RandomChooser(seed));
  expect(violation?.property).toBe(property);
});
