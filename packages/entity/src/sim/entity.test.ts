import { RandomChooser, runProcesses } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { DEPLOYMENTS } from './application.ts';
import { bugs } from './entity.bug.ts';
import simulation from './entity.ts';
import { JOURNAL_PROPERTIES, readJournals, useJournal } from './journals.ts';
import { Run } from './run.ts';

const SINGLE = 'one process with a directory';
const TWO_SYSTEMS = 'two systems on one store';

/** The first seed finds the bug. Later ones are tried if a change to the runtime alters the course of that run. */
const FOUND_AT: Readonly<Record<string, readonly [seed: number, deployment: string]>> = {
  'cluster-1': [0, TWO_SYSTEMS],
  'cluster-8': [2, SINGLE],
  'cluster-9': [19, SINGLE],
  'cluster-11': [0, SINGLE],
  'entity-1': [0, SINGLE],
  'entity-2': [1, SINGLE],
  'entity-3': [2, TWO_SYSTEMS],
  'entity-4': [6, SINGLE],
};
const SEEDS_MAX = 100;

function runIn(deployment: string, tested: typeof simulation, seed: number) {
  const index = DEPLOYMENTS.findIndex(({ name }) => name === deployment);
  const observed: typeof simulation.observed = (choose) =>
    new Run((label, count) => (label === 'deployment' ? index : choose(label, count)));
  return runProcesses({ ...tested, observed }, new RandomChooser(seed));
}

/** A stale read is rare among faults and pauses, so this scenario has neither. */
function busyJournals(tested: typeof simulation): typeof simulation {
  const property = 'the history of every key is linearizable';
  return {
    ...tested,
    faults: false,
    finally: { [property]: JOURNAL_PROPERTIES[property] ?? (() => 'The property is missing.') },
    async run(world) {
      world.kill('c');
      await Promise.all(['a', 'b'].map(world.whenUp));
      for (let count = 0; count < 40; count++) await useJournal(world);
      await readJournals(world);
    },
  };
}

describe('the entity simulation', { timeout: 120_000 }, () => {
  it.each([...new Set(DEPLOYMENTS)])('keeps every property in $name', async ({ name }) => {
    const { violation, reached } = await runIn(name, simulation, 1);
    expect(violation).toBeUndefined();
    expect([...reached]).toEqual(expect.arrayContaining([name, 'a transfer arrives']));
  });

  it.each(bugs)('finds $id: $what', async ({ id, inject }) => {
    const [first, deployment] = FOUND_AT[id] ?? [0, SINGLE];
    const scenario = id === 'entity-3' ? busyJournals : (tested: typeof simulation) => tested;
    let seed = first;
    while ((await runIn(deployment, scenario(inject()), seed)).violation?.kind !== 'finally')
      expect(++seed).toBeLessThan(first + SEEDS_MAX);
    expect((await runIn(deployment, scenario(simulation), seed)).violation).toBeUndefined();
  });
});
