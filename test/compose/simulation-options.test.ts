import { protocol, replicated } from 'troupe/compose';
import { coreRunnable, explore, NO_FAULTS, RandomChooser } from 'troupe/sim';
import { behavesLike, REGISTER, SET, simulation, UNIQUE_IDS } from 'troupe/workloads';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { violationOf } from './fixtures/network.ts';

type Entry = { time: number; writer: string; value: unknown };
const newer = (a: Entry, b: Entry) => (b.time > a.time || (b.time === a.time && b.writer > a.writer) ? b : a);

const abd = protocol({
  init: () => ({ entry: { time: 0, writer: '', value: null } as Entry }),
  reads: { get: (state): Entry => state.entry },
  writes: { set: (state, entry: Entry) => void (state.entry = newer(state.entry, entry)) },
  on: {
    *read({ majority }) {
      const entry = (yield* majority.get()).reduce(newer);
      yield* majority.set(entry);
      return entry.value;
    },
    *write({ majority, id }, value: unknown) {
      const { time } = (yield* majority.get()).reduce(newer);
      yield* majority.set({ time: time + 1, writer: id, value });
    },
  },
});

const counting = protocol({
  init: () => ({ count: 0 }),
  writes: { raise: (state) => void state.count++ },
  on: {
    *generate({ local, id }) {
      yield* local.raise();
      return id;
    },
  },
});

async function outcomesOf(simulated: object, seeds: number) {
  const { run } = coreRunnable(simulated as never);
  const outcomes = [];
  for (let seed = 0; seed < seeds; seed++) outcomes.push(await run(new RandomChooser(seed)));
  return outcomes;
}

describe('invariants', () => {
  const below = (most: number) =>
    simulation(counting, UNIQUE_IDS, {
      invariants: { 'counts stay low': (members) => members.every(({ state }) => state.count < most) },
    });

  it("get a protocol's own state, which is all that a report shows", async () => {
    expect(await violationOf(below(Infinity), 3)).toBeUndefined();
    const [outcome] = await outcomesOf(below(2), 1);
    expect(outcome?.violation?.property).toBe('counts stay low');
    expect(outcome?.violation?.states.every(({ state }) => /^\{count: \d+\}$/.test(state))).toBe(true);
  });

  it('are checked while a member has not stored its initial state', async () => {
    const simulated = simulation(counting, UNIQUE_IDS, {
      nodes: 3,
      script: (world) => world.crash('n3'),
      invariants: {
        'n3 is up or no other has counted': ([n1, n2, n3]) =>
          n3?.isUp === true || n3?.state.count !== 0 || (n1?.state.count === 0 && n2?.state.count === 0),
      },
    });
    expect((await outcomesOf(simulated, 8)).map(({ violation }) => violation?.property)).toEqual(
      Array(8).fill('n3 is up or no other has counted'),
    );
  });

  it('are explored, with the same states in the trace', () => {
    const { violation } = explore(below(1));
    expect(violation?.property).toBe('counts stay low');
    const effects = violation?.trace.steps.flatMap(({ effects }) => effects);
    expect(effects?.filter((effect) => effect.includes(' = '))).toEqual(['count = 1']);
  });

  it("get a table's state", async () => {
    const list = replicated({
      init: (): number[] => [],
      on: { add: (items, item: number) => void items.push(item) },
      reads: { read: (items) => items },
    });
    const short = simulation(list, SET, {
      invariants: { 'lists stay short': (members) => members.every(({ state }) => state.length < 2) },
    });
    expect(await violationOf(short, 3)).toContain('lists stay short');
  });

  it("get only the states of a table's latest version", async () => {
    const v1 = replicated({
      init: () => ({ euros: 0 }),
      on: { deposit: (state, euros: number) => (state.euros += euros) },
    });
    const v2 = replicated({
      version: 2,
      previous: v1,
      migrate: ({ euros }) => ({ cents: euros * 100 }),
      init: () => ({ cents: 0 }),
      on: { deposit: (state, euros: number) => (state.cents += euros * 100) / 100 },
    });
    const centsBelow = (most: number) =>
      simulation(v2, behavesLike(v2, { deposit: (n) => n }), {
        nodes: 3,
        safetyTicks: 1_000,
        invariants: { 'few cents': (members) => members.every(({ state }) => state.cents < most) },
      });
    expect(await violationOf(centsBelow(Infinity), 1)).toBeUndefined();
    expect(await violationOf(centsBelow(100), 1)).toContain('few cents');
  });

  it('get the volatile state', async () => {
    const forgetful = protocol({
      volatile: () => ({ count: 0 }),
      volatileWrites: { raise: (volatile) => volatile.count++ },
      on: { generate: ({ local }) => local.raise() },
    });
    const idle = simulation(forgetful, UNIQUE_IDS, {
      invariants: {
        idle: (members) =>
          members.every(({ volatile }) => {
            expectTypeOf(volatile).toEqualTypeOf<{ count: number } | undefined>();
            return !volatile?.count;
          }),
      },
    });
    expect(await violationOf(idle, 1)).toContain('"property":"idle"');
  });
});

it('the clients follow the length of the faults, and the numbers of clients and keys', async () => {
  const keys = new Set<string>();
  const workload = { ...UNIQUE_IDS, calls: { generate: (_: number, key: string) => void keys.add(key) } };
  expect(await violationOf(simulation(counting, workload, { clients: 5, keys: 4 }), 2)).toBeUndefined();
  expect([...keys].sort()).toEqual(['a', 'b', 'c', 'd']);
  expect(await violationOf({ ...simulation(abd, REGISTER), safetyTicks: 6_000 }, 5)).toBeUndefined();
  expect(() => simulation(abd, REGISTER, { keys: 0 })).toThrow('a positive integer');
});

it('has outages in some seeds, unless partitions are off', async () => {
  const outages = async (partitions: boolean) =>
    (await outcomesOf(simulation(abd, REGISTER, { faults: { links: { partitions } } }), 5)).map(
      ({ faults }) => faults['outage'],
    );
  expect((await outages(true)).some(Boolean)).toBe(true);
  expect((await outages(false)).some(Boolean)).toBe(false);
});

it('ends a run early, unless the program has added a property that may need the time', async () => {
  const usual = simulation(abd, REGISTER, { safetyTicks: 100, faults: NO_FAULTS });
  const ends = async (simulated: object) => (await outcomesOf(simulated, 4)).map(({ ticks }) => ticks);
  expect(Math.min(...(await ends(usual)))).toBeLessThan(2_000);
  expect(Math.min(...(await ends({ ...usual, finally: { ...usual.finally, more: () => true } })))).toBeGreaterThan(
    4_000,
  );
});

it('waits for the final calls if a generator in start outlasts an early end', async () => {
  const slow = protocol({
    start: ({ sleep }) => sleep(2_110),
    on: {
      *generate({ sleep, id }) {
        yield* sleep(50);
        return id;
      },
    },
  });
  expect(await violationOf(simulation(slow, UNIQUE_IDS, { safetyTicks: 100, faults: NO_FAULTS }), 4)).toBeUndefined();
});

it('limits the calls of unknown outcome, so that the check of a queue ends', async () => {
  const queue = replicated({
    init: (): number[] => [],
    on: { push: (items, item: number) => void items.push(item) },
    reads: { size: (items) => items.length },
  });
  let pushes = 0;
  const stuck = protocol({
    on: {
      push: ({ sleep }, _item: number) => sleep(20_000),
      size: ({ sleep }) => sleep(20_000),
    },
  });
  const workload = behavesLike(queue, { push: () => ++pushes, size: () => undefined });
  await outcomesOf(simulation(stuck, workload, { nodes: 3, safetyTicks: 8_000, faults: NO_FAULTS }), 1);
  // The probes after the faults add up to one for each member.
  expect(pushes).toBeGreaterThanOrEqual(6);
  expect(pushes).toBeLessThanOrEqual(6 + 3);
});

describe('script', () => {
  const scripted = (script: NonNullable<Parameters<typeof simulation>[2]>['script']) =>
    simulation(abd, REGISTER, { nodes: 3, clients: 0, faults: NO_FAULTS, safetyTicks: 1_000, script: script as never });

  it('partitions, heals, crashes and restarts', async () => {
    const replies: [string, boolean][] = [];
    const simulated = simulation(abd, REGISTER, {
      nodes: 3,
      clients: 0,
      faults: NO_FAULTS,
      script(world) {
        const read = (index: number, before: number): void =>
          void world.request(world.nodes[index] as never, { handler: 'read', payload: undefined }, () =>
            replies.push([`n${index + 1}`, world.now < before]),
          );
        world.after(10, () => world.partition(['n1']));
        for (const index of [0, 1]) world.after(20, () => read(index, 200));
        world.after(200, () => world.heal());
        world.after(600, () => ['n1', 'n2'].forEach((node) => void world.crash(node)));
        world.after(610, () => read(2, 700));
        world.after(700, () => ['n1', 'n2'].forEach((node) => void world.restart(node)));
      },
    });
    expect(await violationOf(simulated, 1)).toBeUndefined();
    expect(replies).toEqual([
      ['n2', true],
      ['n1', false],
      ['n3', false],
    ]);
  });

  it('has its partition healed when the faults end', async () => {
    expect(
      await violationOf(
        scripted((world) => world.partition(['n1'], ['n2'])),
        1,
      ),
    ).toBeUndefined();
  });

  it('rejects an unknown member, and a fault after the faults have ended', async () => {
    expect(
      await violationOf(
        scripted((world) => world.partition(['n9'])),
        1,
      ),
    ).toContain('the id of a node');
    const late = scripted((world) => world.after(1_500, () => world.crash('n1')));
    expect(await violationOf(late, 1)).toContain('after the faults had ended');
  });
});

it('a liar runs its own handlers, and gets no calls from clients', async () => {
  const { on } = abd.definition;
  const forging = protocol({
    ...abd.definition,
    reads: { get: () => ({ time: 1e9, writer: '', value: 'forged' }) },
  });
  expect(await violationOf(simulation(abd, REGISTER, { liar: forging }), 20)).toContain('the register is linearizable');
  const misleading = protocol({ ...abd.definition, on: { ...on, read: on.write } });
  expect(await violationOf(simulation(abd, REGISTER, { liar: misleading }), 8)).toBeUndefined();
});
