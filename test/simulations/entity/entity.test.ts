import { RandomChooser, runProcesses } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { bugs } from './entity.bug.ts';

for (const bug of bugs) bug.prepare();
const { default: simulation } = await import('./entity.ts');
const { DEPLOYMENTS } = await import('./application.ts');
const { JOURNAL_PROPERTIES, readJournals, useJournal } = await import('./journals.ts');
const { Run } = await import('./run.ts');

const SINGLE = 'one process with a directory';
const TWO_SYSTEMS = 'two systems on one store';

/** The first seed finds the bug. Later ones are tried if a change to the runtime alters the course of that run. */
const FOUND_AT: Readonly<Record<string, readonly [seed: number, deployment: string]>> = {
  'cluster-1': [1, TWO_SYSTEMS],
  'cluster-8': [0, TWO_SYSTEMS],
  'cluster-9': [71, SINGLE],
  'cluster-11': [0, SINGLE],
  'entity-1': [0, SINGLE],
  'entity-2': [1, SINGLE],
  'entity-3': [2, TWO_SYSTEMS],
  'entity-4': [6, SINGLE],
  'entity-5': [1, SINGLE],
  'entity-6': [0, TWO_SYSTEMS],
};
const SEEDS_MAX = 100;

function runIn(deployment: string, tested: typeof simulation, seed: number) {
  const index = DEPLOYMENTS.findIndex(({ name }) => name === deployment);
  const observed: typeof simulation.observed = (choose) =>
    new Run((label, count) => (label === 'deployment' ? index : choose(label, count)));
  return runProcesses({ ...tested, observed }, new RandomChooser(seed));
}

type Scenario = typeof simulation.run;

/** Random faults rarely expose these bugs, so each has a scenario that makes it likely. */
const SCENARIOS: Readonly<Record<string, Scenario>> = {
  // Every third save fails. With this bug, a disk that stays full makes reminders spin, which is slow to simulate.
  async 'cluster-8'(world) {
    for (const process of ['b', 'c']) world.kill(process);
    await world.whenUp('a');
    const { sharedStore } = world.observed;
    const { save } = sharedStore;
    let saves = 0;
    sharedStore.save = (changes) => (++saves % 3 === 0 ? Promise.reject(new Error('timeout')) : save(changes));
    for (let count = 0; count < 12; count++) await useJournal(world);
    sharedStore.save = save;
    await readJournals(world);
  },
  // Power is lost just after a reply.
  async 'entity-1'(world) {
    for (const process of ['b', 'c']) world.kill(process);
    await world.whenUp('a');
    world.disk('a').slow(30);
    for (let count = 0; count < 8; count++) {
      await useJournal(world);
      world.kill('a', { powerLoss: true });
      await world.start('a');
    }
    await readJournals(world);
  },
  // Two systems keep taking the store from each other.
  async 'entity-3'(world) {
    world.kill('c');
    await Promise.all(['a', 'b'].map(world.whenUp));
    for (let count = 0; count < 20; count++) await useJournal(world);
    await readJournals(world);
  },
};

function withScenario(tested: typeof simulation, run: Scenario | undefined): typeof simulation {
  if (run === undefined) return tested;
  const property = 'the history of every key is linearizable';
  const holds = JOURNAL_PROPERTIES[property] ?? (() => 'The property is missing.');
  return { ...tested, faults: false, finally: { [property]: holds }, run };
}

describe('the entity simulation', { timeout: 120_000 }, () => {
  it.each([...new Set(DEPLOYMENTS)])('keeps every property in $name', async ({ name }) => {
    const { violation, reached } = await runIn(name, simulation, 1);
    expect(violation).toBeUndefined();
    expect([...reached]).toEqual(expect.arrayContaining([name, 'a transfer arrives']));
  });

  it.each(bugs)('finds $id: $what', { tags: 'full' }, async ({ id, inject }) => {
    const [first, deployment] = FOUND_AT[id] ?? [0, SINGLE];
    const scenario = (tested: typeof simulation) => withScenario(tested, SCENARIOS[id]);
    let seed = first;
    while ((await runIn(deployment, scenario(inject(simulation)), seed)).violation?.kind !== 'finally')
      expect(++seed).toBeLessThan(first + SEEDS_MAX);
    expect((await runIn(deployment, scenario(simulation), seed)).violation).toBeUndefined();
  });
});
