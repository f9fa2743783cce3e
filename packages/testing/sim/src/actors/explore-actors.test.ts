import { describe, expect, it } from 'vitest';
import { type ActorExploration, type ActorSimulation, defineActorSimulation } from './actor-simulation.ts';
import { Book, Clerk, Keeper } from './explore-actors.fixture.ts';
import { exploreActors } from './explore-actors.ts';

/** Two clerks on separate nodes, running sequentially or concurrently. */
function clerks(isInTurn: boolean): ActorSimulation<{ value: number }> {
  return defineActorSimulation({
    name: 'clerks',
    nodes: 2,
    options: {},
    observed: () => ({ value: -1 }),
    run: async (system, world) => {
      const book = await system.spawn(Book, undefined, { node: 'main' });
      const spawned = await Promise.all(world.nodes.map((node) => system.spawn(Clerk, book, { node })));
      world.ready();
      const both = [];
      for (const clerk of spawned) {
        const adding = clerk.ask.addOne();
        if (isInTurn) await adding;
        both.push(adding);
      }
      await Promise.all(both);
      world.observed.value = await book.ask.read();
    },
    finally: { 'both count': ({ observed }) => observed.value === 2 || `the book says ${observed.value}` },
    exploration: { nodes: 2 },
  });
}

/** An acknowledged value must be in the book, even if the keeper's node crashes. */
function keeping(kind: 'keep' | 'keepLazily', faults: Omit<ActorExploration, 'nodes'>) {
  return defineActorSimulation({
    name: 'keeping',
    nodes: 1,
    options: {},
    observed: () => ({ acknowledged: 0, written: 0 }),
    run: async (system, world) => {
      const book = await system.spawn(Book, undefined, { node: 'main' });
      const keeper = await system.spawn(Keeper, book, { node: 'n1' });
      world.ready();
      const kept = await keeper.ask[kind](7, { timeout: 50 }).catch(() => 0);
      world.observed.acknowledged = kept;
      await world.sleep(100);
      world.observed.written = await book.ask.read();
    },
    finally: {
      'what is acknowledged is kept': ({ observed: { acknowledged, written } }) =>
        acknowledged === 0 || written === acknowledged,
    },
    sometimes: {
      'it is acknowledged': ({ observed }) => observed.acknowledged === 7,
    },
    exploration: { nodes: 1, ...faults },
  });
}

/** Two clerks on separate nodes write to a book on a third node. */
function telling(each: number, seen: Set<string>): ActorSimulation<{ read: number[] }> {
  return defineActorSimulation({
    name: 'telling',
    nodes: 3,
    options: {},
    observed: () => ({ read: [] as number[] }),
    run: async (system, world) => {
      const book = await system.spawn(Book, undefined, { node: 'n3' });
      const clerks = await Promise.all(world.nodes.slice(0, 2).map((node) => system.spawn(Clerk, book, { node })));
      world.ready();
      clerks.forEach((clerk, at) => {
        for (let nth = 0; nth < each; nth++) clerk.tell.write(10 * at + nth);
      });
    },
    // Records every combination of actor states.
    always: {
      note: ({ actors }) =>
        seen.add(
          JSON.stringify([actors(Book), actors(Clerk)].map((all) => all.map(({ state }) => ({ ...state, book: 0 })))),
        ) && true,
    },
    exploration: { nodes: 3 },
  });
}

describe('exploreActors', () => {
  it('performs every run and reports the counts', async () => {
    const report = await exploreActors(clerks(true));
    expect(report).toMatchObject({ verdict: 'holds', violations: 0, neverHeld: [], runs: 12, states: 29 });
  });

  it('skips equivalent orders without missing a state', async () => {
    const counts: [runs: number, inEveryOrder: number, situations: number][] = [];
    for (const each of [1, 2]) {
      const [some, all] = [new Set<string>(), new Set<string>()];
      const reduced = await exploreActors(telling(each, some));
      const full = await exploreActors(telling(each, all), { everyOrder: true });
      expect([reduced.verdict, full.verdict]).toEqual(['holds', 'holds']);
      expect(some).toEqual(all);
      counts.push([reduced.runs, full.runs, some.size]);
    }
    expect(counts).toEqual([
      [4, 6, 5],
      [18, 280, 7],
    ]);
  });

  it('finds a write that a badly timed crash loses, and returns the trace', async () => {
    const { verdict, violation, trace } = await exploreActors(keeping('keepLazily', { crashes: 1 }));
    expect(verdict).toBe('violated');
    expect(violation?.property).toBe('what is acknowledged is kept');
    expect(trace.filter(({ life, text }) => life === 'crash' || text.includes('crash')).length).toBeGreaterThan(0);
    expect(await exploreActors(keeping('keepLazily', {}))).toMatchObject({ verdict: 'holds' });
  });

  it('passes a correct actor under every fault, with the expected run counts', async () => {
    const faults: Omit<ActorExploration, 'nodes'>[] = [{}, { crashes: 1 }, { drops: 1 }, { timeouts: 1 }];
    const reports = [];
    for (const budget of faults) reports.push(await exploreActors(keeping('keep', budget)));
    expect(reports.map(({ verdict }) => verdict)).toEqual(['holds', 'holds', 'holds', 'holds']);
    expect(reports.map(({ runs }) => runs)).toEqual([1, 56, 42, 311]);
  });

  it('finds that a crash can lose the last message a node sent, even with redelivery', async () => {
    const passing = defineActorSimulation({
      name: 'passing',
      nodes: 1,
      options: { redeliver: 'begun' },
      run: async (system, world) => {
        const book = await system.spawn(Book, undefined, { node: 'main' });
        const clerk = await system.spawn(Clerk, book, { node: 'n1' });
        world.ready();
        clerk.tell.write(1);
      },
      finally: { 'it is written': ({ actors }) => actors(Book).every(({ state }) => state.value === 1) },
      exploration: { nodes: 1 },
    });
    expect(await exploreActors(passing)).toMatchObject({ verdict: 'holds' });
    const crashing = { ...passing, exploration: { nodes: 1, crashes: 1 } };
    expect(await exploreActors(crashing)).toMatchObject({ violation: { property: 'it is written' } });
  });

  it('finds the interleaving that loses an update, and returns the trace', async () => {
    const report = await exploreActors(clerks(false));
    expect(report).toMatchObject({
      verdict: 'violated',
      violations: 1,
      violation: { kind: 'finally', property: 'both count', message: 'the book says 1' },
    });
    expect(report.trace.length).toBeGreaterThan(5);
  });

  it('reports conditions that never held and limits that were hit', async () => {
    const never = { ...clerks(true), sometimes: { 'the book says 3': () => false } };
    expect(await exploreActors(never)).toMatchObject({ verdict: 'vacuous', neverHeld: ['the book says 3'] });
    expect(await exploreActors(clerks(true), { maxRuns: 3 })).toMatchObject({
      verdict: 'not exhaustive',
      bound: 'maxRuns',
      runs: 3,
    });
    let asked = 0;
    expect(await exploreActors(clerks(true), { isCut: () => ++asked > 2 })).toMatchObject({ bound: 'cut', runs: 2 });
    expect(await exploreActors(clerks(true), { maxChoices: 2 })).toMatchObject({ verdict: 'not exhaustive' });
  });

  it.each<[string, () => boolean, string]>([
    [
      'throws',
      () => {
        throw new Error('not today');
      },
      'TROUPE_SIM_MODEL',
    ],
    ['gives a promise', () => Promise.resolve(true) as unknown as boolean, 'TROUPE_SIM_DEFINITION'],
  ])('throws instead of reporting a violation if a property %s', async (_, wrong, code) => {
    await expect(exploreActors({ ...clerks(true), always: { wrong } })).rejects.toMatchObject({ code });
  });

  it('rejects a simulation without an exploration field', async () => {
    const { exploration: _none, ...without } = clerks(true);
    await expect(exploreActors(without)).rejects.toMatchObject({ code: 'TROUPE_SIM_DEFINITION' });
  });
});
