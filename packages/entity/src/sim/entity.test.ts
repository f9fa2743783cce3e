import { RandomChooser, runActors } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { bugs } from './entity.bug.ts';
import simulation from './entity.ts';
import { PROPERTIES } from './scenario.ts';

/** To find a new seed, run `troupe sim entity --bug ID --seeds 2000 --strategy random`. */
const FOUND_AT: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'cluster-1': [63, PROPERTIES.gate],
  'cluster-8': [1, PROPERTIES.gate],
  'cluster-9': [0, PROPERTIES.reminders],
  'cluster-11': [0, PROPERTIES.linearizable],
  'entity-1': [1, PROPERTIES.gate],
};

describe('the entity simulation', () => {
  it('keeps every property and reaches every situation in a few seeds', async () => {
    const situations = Object.keys(simulation.sometimes ?? {});
    const reached = new Set<string>();
    for (let seed = 0; seed < 200 && (seed < 20 || reached.size < situations.length); seed++) {
      const outcome = await runActors(simulation, new RandomChooser(seed));
      expect(outcome.violation, `seed ${seed}`).toBeUndefined();
      for (const situation of outcome.reached) reached.add(situation);
    }
    expect([...reached].sort()).toEqual(situations.sort());
  });

  it.each(bugs)('finds $id: $what', async ({ id, inject }) => {
    const [seed, property] = FOUND_AT[id] ?? [0, 'a recorded seed'];
    expect((await runActors(inject(), new RandomChooser(seed))).violation?.property).toBe(property);
  });
});
