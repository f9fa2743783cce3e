import { coreRunnable, RandomChooser } from '@troupe/sim';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import { PROPERTIES, SITUATIONS } from './audit.ts';
import { bugs } from './lock.bug.ts';
import simulation from './lock.ts';

/** To find a new seed, run `troupe sim lock --bug ID --seeds 2000 --strategy random`. */
const FOUND_AT: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'lock-1': [1, PROPERTIES.fencing],
  'lock-2': [77, PROPERTIES.exclusion],
  'lock-3': [1, PROPERTIES.exclusion],
  'lock-4': [4, PROPERTIES.loss],
  'lock-5': [1, PROPERTIES.notification],
  'lock-6': [1, PROPERTIES.loss],
  'lock-7': [1, PROPERTIES.cleanup],
  'lock-8': [1, PROPERTIES.loss],
  'lock-9': [4, PROPERTIES.exclusion],
  'lock-10': [5, PROPERTIES.cleanup],
  'lock-11': [4, PROPERTIES.tokens],
  'lock-12': [2, PROPERTIES.loss],
  'lock-13': [5, PROPERTIES.tokens],
};

describe('the lock simulation', () => {
  it('keeps every property and reaches every situation in a few seeds', { tags: 'full' }, async () => {
    const runnable = coreRunnable(simulation);
    const reached = new Set<string>();
    for (let seed = 0; seed < 200 && (seed < repetitions(20) || reached.size < SITUATIONS.length); seed++) {
      const outcome = await runnable.run(new RandomChooser(seed));
      expect(outcome.violation, `seed ${seed}`).toBeUndefined();
      for (const situation of outcome.reached) reached.add(situation);
    }
    expect([...reached].sort()).toEqual(SITUATIONS.toSorted());
  });

  it('seed 4626: a slow renewal does not report the loss of a claim that another has restored', async () => {
    expect((await coreRunnable(simulation).run(new RandomChooser(4_626))).violation).toBeUndefined();
  });

  it.each(bugs)('finds $id: $what', { tags: 'full' }, async ({ id, inject }) => {
    const [seed, property] = FOUND_AT[id] ?? [0, 'a recorded seed'];
    const { violation } = await coreRunnable(inject(simulation)).run(new RandomChooser(seed));
    expect(violation?.property).toBe(property);
  });
});
