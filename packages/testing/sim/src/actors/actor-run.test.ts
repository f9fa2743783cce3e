import { testSystem } from '@troupe/actors/testkit';
import { ENCODER_DEFAULTS } from '@troupe/codec';
import { expect, test } from 'vitest';
import { defaultChooser } from '../choices/chooser.ts';
import { RandomChooser } from '../choices/random-chooser.ts';
import { Tracer } from '../trace.ts';
import { runActors } from './actor-run.ts';
import { defineActorSimulation } from './actor-simulation.ts';
import { Counter, Rare, Walker } from './actors.fixture.ts';
import { exploreActors } from './explore-actors.ts';

const walking = defineActorSimulation({
  name: 'walking',
  nodes: 2,
  options: {},
  observed: () => ({ seen: 0, steps: 0 }),
  run: async (system, world) => {
    const counter = await system.spawn(Counter, 0, { node: 'n1' });
    const walker = await system.spawn(Walker, counter as never, { node: 'n2' });
    walker.tell.start(10);
    await world.sleep(500);
    const report = await walker.ask.report(undefined, { timeout: 2_000 });
    world.observed.steps = report.steps;
    world.observed.seen = await counter.ask.slowGet(50);
  },
});

test('actors on two nodes tell, ask and set timers under virtual time', async () => {
  const outcome = await runActors(
    { ...walking, finally: { 'it walked': ({ observed }) => observed.steps === 50 || `${observed.steps} steps` } },
    defaultChooser,
  );
  expect(outcome.violation).toBeUndefined();
  expect(outcome.events).toBeGreaterThan(200);
});

test('checks finally properties after the whole fault-free phase, even if eventually properties held earlier', async () => {
  const late = defineActorSimulation({
    name: 'late',
    nodes: 1,
    options: {},
    observed: () => ({ told: false }),
    run: (_system, world) => {
      world.after(2_000, () => {
        world.observed.told = true;
      });
    },
    eventually: { 'main is up': () => true },
    finally: { 'it was told': ({ observed }) => observed.told },
  });
  expect((await runActors(late, defaultChooser)).violation).toBeUndefined();
});

test('rejects a fault limit that is not a number', async () => {
  const wrong = { ...walking, faults: { links: { delayMax: '5' as never } } };
  await expect(runActors(wrong, defaultChooser)).rejects.toThrow('Expected delayMax to be an integer');
});

test('rejects unknown fields, which would silently disable a property or a fault', async () => {
  const misspelt = { ...walking, allways: { fails: () => false } };
  await expect(runActors(misspelt, defaultChooser)).rejects.toThrow(
    /the simulation to be one of name, .* got 'allways'/,
  );
  const lossy = { ...walking, faults: { links: { lossPerMille: 5 } as never } };
  await expect(runActors(lossy, defaultChooser)).rejects.toThrow('faults.links to be one of delayMax, got');
});

test('rejects a program that chooses among zero alternatives', async () => {
  const choosing = defineActorSimulation({
    name: 'choosing',
    nodes: 1,
    options: {},
    run: (_, world) => void world.choose('x', 0),
  });
  expect((await runActors(choosing, new RandomChooser(1))).violation).toMatchObject({
    property: 'TROUPE_SIM_DEFINITION',
    message: 'Expected the n of choose() to be an integer from 1 to 4294967296, got 0.',
  });
});

test('hides a failed actor from properties until it has restarted', async () => {
  const failing = defineActorSimulation({
    name: 'failing',
    nodes: 1,
    options: {},
    run: async (system, world) => {
      const counter = await system.spawn(Counter, 7, { node: 'n1' });
      counter.tell.crash();
      await world.sleep(500);
    },
    always: { 'a state is whole': ({ actors }) => actors(Counter).every(({ state }) => state.count === 7) },
    sometimes: { 'it is away': ({ actors, now }) => now > 0 && actors(Counter).length === 0 },
    finally: { 'it is back': ({ actors }) => actors(Counter).length === 1 },
  });
  const { violation, reached } = await runActors(failing, defaultChooser);
  expect(violation).toBeUndefined();
  expect(reached).toEqual(['it is away']);
});

test('rejects a property that mutates the state of an actor, in traced runs and in the explorer', async () => {
  const adding: NonNullable<typeof walking.always> = {
    adds: ({ actors }) => actors(Counter).every(({ state }) => ++state.count > 0),
  };
  const { violation } = await runActors({ ...walking, always: adding }, defaultChooser, new Tracer());
  expect(violation).toMatchObject({ property: 'TROUPE_SIM_DEFINITION' });
  const counting = {
    ...walking,
    always: { counts: ({ observed }: { observed: { seen: number } }) => ++observed.seen > 0 },
  };
  expect((await runActors(counting, defaultChooser, new Tracer())).violation).toMatchObject({
    property: 'TROUPE_SIM_DEFINITION',
  });
  const exploration = { ...walking, always: adding, exploration: { nodes: 2 } };
  await expect(exploreActors(exploration, { maxRuns: 3 })).rejects.toThrow("mutated by property 'adds'");
});

test('rejects a string that exceeds the frame size limit at the sender, as threads do', async () => {
  const telling = defineActorSimulation({
    name: 'telling',
    nodes: 1,
    options: {},
    observed: () => ({ code: '' }),
    run: async (system, world) => {
      const counter = await system.spawn(Counter, 0, { node: 'n1' });
      const text = 'x'.repeat(ENCODER_DEFAULTS.maxBytes);
      world.observed.code = await counter.ask.slowGet(text as never).catch(({ code }) => code);
    },
    finally: { 'it is refused': ({ observed }) => observed.code === 'TROUPE_VALUE_REFUSED' || observed.code },
  });
  expect((await runActors(telling, defaultChooser)).violation).toBeUndefined();
});

test('the same choices give the same trace', async () => {
  const hashes: string[] = [];
  for (let seed = 0; seed < 20; seed++) {
    const first = await runActors({ ...walking, faults: { processes: { crashes: () => 0 } } }, new RandomChooser(seed));
    const again = await runActors({ ...walking, faults: { processes: { crashes: () => 0 } } }, new RandomChooser(seed));
    expect(first.violation).toBeUndefined();
    expect(again).toEqual(first);
    hashes.push(first.hash);
  }
  expect(new Set(hashes).size).toBeGreaterThan(15);
});

test('enables buggify in some runs during the fault phase, and never outside the simulator', async () => {
  const asking = defineActorSimulation({
    name: 'rare',
    nodes: 1,
    options: {},
    observed: () => ({ before: 0, after: 0 }),
    run: async (system, world) => {
      const rare = await system.spawn(Rare, undefined, { node: 'main' });
      for (let times = 0; times < 50; times++) if (await rare.ask.isRare('stop early')) world.observed.before++;
      await world.sleep(2_000);
      for (let times = 0; times < 50; times++) if (await rare.ask.isRare('stop early')) world.observed.after++;
    },
    finally: { 'calm is calm': ({ observed }) => observed.after === 0 },
    sometimes: { 'something rare': ({ observed }) => observed.before > 0 },
  });
  const outcomes = [];
  for (let seed = 0; seed < 30; seed++) outcomes.push(await runActors(asking, new RandomChooser(seed)));
  expect(outcomes.every(({ violation }) => violation === undefined)).toBe(true);
  const rare = outcomes.filter(({ reached }) => reached.length > 0).length;
  expect(rare).toBeGreaterThan(0);
  expect(rare).toBeLessThan(30);
  await using system = testSystem();
  const actor = await system.spawn(Rare);
  for (let times = 0; times < 50; times++) expect(await actor.ask.isRare('stop early')).toBe(false);
});
