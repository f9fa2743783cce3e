import { Refusal } from 'troupe';
import { OutcomeUnknown, protocol, replicated } from 'troupe/compose';
import { coreRunnable, explore, NO_FAULTS, RandomChooser } from 'troupe/sim';
import {
  behavesLike,
  CONSENSUS,
  COUNTER,
  KEY_VALUE,
  LOG,
  REGISTER,
  SET,
  simulation,
  type Workload,
  type WorkloadOptions,
} from 'troupe/workloads';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { violationOf } from './fixtures/network.ts';

const QUIET = { nodes: 2, faults: NO_FAULTS, safetyTicks: 300, settleTicks: 200, needsAll: true } as const;

type Keyed = { key: string; value: number };
const init = () => ({ values: [] as Keyed[] });
const valuesOf = ({ values }: ReturnType<typeof init>, key: string) =>
  values.filter((each) => each.key === key).map(({ value }) => value);

/** The first member keeps all values. `before` and `after` run around each write, and may throw. */
function store(before = (_value: number): void => {}, after = before) {
  const append = function* ({ at }: { at: (index: number) => any }, entry: Keyed) {
    before(entry.value);
    const values: number[] = yield* at(0).append(entry);
    after(entry.value);
    return values;
  };
  return protocol({
    init,
    reads: { values: valuesOf },
    writes: { append: (state, entry: Keyed) => (state.values.push(entry) ? valuesOf(state, entry.key) : []) },
    on: {
      *write(context, value: number) {
        yield* append(context, { key: '', value });
      },
      *put(context, entry: Keyed) {
        yield* append(context, entry);
      },
      *append(context, entry: Keyed) {
        return (yield* append(context, entry)).length - 1;
      },
      *propose(context, value: number) {
        return (yield* append(context, { key: '', value }))[0];
      },
      *get({ at }, key: string) {
        return (yield* at(0).values(key)).at(-1) ?? null;
      },
      *poll({ at }, { key, offset }: { key: string; offset: number }) {
        return (yield* at(0).values(key)).slice(offset);
      },
      read: ({ at }) => at(0).values(''),
      *compact() {},
    },
  });
}

/** The store for a workload whose `read` returns a function of all values, and whose write may be named `add`. */
function storeFor(read: (values: number[]) => unknown, ...hooks: Parameters<typeof store>) {
  const { definition } = store(...hooks);
  return protocol({
    ...definition,
    on: {
      ...definition.on,
      add: definition.on.write,
      *read({ at }) {
        return read(yield* at(0).values(''));
      },
    },
  });
}

const last = (values: number[]) => values.at(-1) ?? null;
const pass = () => {};
const reachedBy = async (simulated: object) =>
  (await coreRunnable(simulated as never).run(new RandomChooser(0))).reached;

it.each<{ workload: Workload; read?: (values: number[]) => unknown }>([
  { workload: REGISTER },
  { workload: KEY_VALUE },
  { workload: LOG },
  { workload: CONSENSUS },
  { workload: SET, read: (values) => values },
  { workload: COUNTER, read: (values) => values.reduce((sum, value) => sum + value, 0) },
])('a refused call must have no effect: $workload.property', async ({ workload, read = last }) => {
  const throwing = (type: typeof Refusal | typeof OutcomeUnknown) => (value: number) => {
    if (value % 2 === 1) throw new type('Odd.');
  };
  const verdict = (...hooks: Parameters<typeof store>) =>
    violationOf(simulation(storeFor(read, ...hooks), workload, QUIET), 3);
  expect(await verdict(throwing(Refusal), pass)).toBeUndefined();
  expect(await verdict(pass, throwing(OutcomeUnknown))).toBeUndefined();
  expect(await verdict(pass, throwing(Refusal))).toMatch(new RegExp(`${workload.property}.*throw OutcomeUnknown`));
});

it('each handler must succeed after the faults, which an exploration does not require', async () => {
  const conditions = ['read succeeds after the faults', 'write succeeds after the faults'];
  const working = simulation(storeFor(last), REGISTER, QUIET);
  expect(await reachedBy(working)).toEqual(expect.arrayContaining(conditions));
  expect(explore(working).verdict).toBe('holds');
  for (const type of [Refusal, OutcomeUnknown]) {
    const failing = storeFor(last, () => {
      throw new type('No.');
    });
    const simulated = simulation(failing, REGISTER, QUIET);
    const reached = await reachedBy(simulated);
    expect(Object.keys(simulated.sometimes ?? {}).filter((name) => !reached.includes(name))).toEqual([conditions[1]]);
  }
});

it('checks a long generator for determinism up to its end, and repeats none of its effects', async () => {
  const verdict = (last: () => number) => {
    const polling = protocol({
      volatile: () => ({ notes: new Map<string, number>() }),
      volatileWrites: { note: ({ notes }, id: string) => notes.set(id, (notes.get(id) ?? 0) + 1).get(id) },
      on: {
        *poll({ sleep, race, tell, self, id }) {
          for (let polls = 0; polls < 35; polls++) yield* sleep(1);
          yield* race([sleep(last()), sleep(1_000)]);
          tell([self]).note(id);
        },
      },
    });
    const simulated = simulation(
      polling,
      { property: 'any', calls: { poll: () => undefined }, check: () => true },
      {
        ...QUIET,
        nodes: 1,
        clients: 1,
        clientTimeouts: false,
        invariants: {
          once: (members) =>
            members.every(({ volatile }) => new Set([1, ...(volatile?.notes.values() ?? [])]).size === 1),
        },
      },
    );
    return violationOf(simulated, 8);
  };
  let calls = 0;
  expect(await verdict(() => 1)).toBeUndefined();
  expect(await verdict(() => 1 + (calls++ % 5))).toContain('not deterministic');
});

describe('calls outside the workload', () => {
  const register = replicated({
    init: () => ({ value: null as unknown }),
    on: { write: (state, value: number) => void (state.value = value) },
    reads: { read: (state) => state.value },
  });
  const calling =
    (handler: string): NonNullable<WorkloadOptions['script']> =>
    (world) =>
      world.after(50, () => world.request(world.nodes[0] as never, { handler, payload: -1 }));

  it('are left out of the history if a script makes them, unless the specification has them', async () => {
    const reading = behavesLike(register, { read: () => undefined });
    for (const [workload, handler] of [
      [LOG, 'compact'],
      [reading, 'compact'],
      [reading, 'write'],
    ] as const)
      expect(
        await violationOf(simulation(storeFor(last), workload, { ...QUIET, script: calling(handler) }), 1),
      ).toBeUndefined();
  });

  it('are made by the operator, and may not break the workload', async () => {
    const harmless = simulation(storeFor(last), REGISTER, { ...QUIET, operator: { compact: () => undefined } });
    expect(await violationOf(harmless, 2)).toBeUndefined();
    expect(await reachedBy(harmless)).toContain('compact succeeds');
    const harmful = simulation(storeFor(last), REGISTER, { ...QUIET, operator: { add: (n) => -n } });
    expect(await violationOf(harmful, 5)).toContain(REGISTER.property);
    for (const operator of [{ write: () => 1 }, { compact: 1 }, ['compact'], new Map([['compact', pass]])])
      expect(() => simulation(store(), REGISTER, { operator: operator as never })).toThrow('operator');
  });
});

describe('the members of a simulation', () => {
  const counter = protocol({
    init: () => ({ count: 0 }),
    volatile: () => ({ calls: 0 }),
    writes: { set: (state, count: number) => void (state.count = count) },
    volatileWrites: { note: (memory) => ++memory.calls },
    on: {
      *raise({ local }) {
        yield* local.set(yield* local.note());
      },
    },
  });
  const outer = protocol({ uses: { counter }, on: { raise: ({ counter }) => counter.raise() } });
  const RAISING: Workload = { property: 'any', calls: { raise: () => undefined }, check: () => true };

  it('have their previous states, also in parts, after a crash that a script has timed', async () => {
    const crashes: number[] = [];
    const simulated = (crashesAt: number) =>
      simulation(outer, RAISING, {
        ...QUIET,
        invariants: {
          'counts only rise': (members) =>
            members.every(({ parts, previous }) => {
              expectTypeOf(parts.counter.state).toEqualTypeOf<{ count: number }>();
              return parts.counter.state.count >= previous.parts.counter.state.count;
            }),
        },
        script(world) {
          world.when(
            (members) => members.find(({ parts }) => parts.counter.volatile?.calls === crashesAt),
            ({ id }) => {
              crashes.push(crashesAt);
              world.crash(id);
              world.restart(id);
            },
          );
        },
      });
    expect(await violationOf(simulated(1_000), 1)).toBeUndefined();
    expect(await violationOf(simulated(5), 1)).toContain('counts only rise');
    expect(crashes).toEqual([5]);
    expect(explore(simulated(5)).undecided).toHaveProperty('counts only rise');
  });

  it('are reported if the condition of a script never holds for them', async () => {
    const waiting = 'a world.when is still waiting when the faults end';
    const reached = (holds: boolean) =>
      reachedBy(simulation(outer, RAISING, { ...QUIET, script: (world) => world.when(() => holds, pass) }));
    expect(await reached(false)).toContain(waiting);
    expect(await reached(true)).not.toContain(waiting);
  });

  it('cannot be checked by the functions in a Map', () => {
    for (const option of ['invariants', 'eventually'])
      expect(() => simulation(outer, RAISING, { [option]: new Map([['never', () => false]]) } as never)).toThrow(
        option,
      );
  });

  it('are not blamed for a clock that stands still while the explorer fires timers', () => {
    const explored = (sleeps: boolean, exploration: object) => {
      const waiting = protocol({
        volatile: () => ({ due: 0 }),
        volatileWrites: { note: (memory, due: number) => void (memory.due = due) },
        on: {
          *raise({ local, now, sleep }) {
            const due = now() + 100;
            if (sleeps) yield* sleep(100);
            yield* local.note(due);
          },
        },
      });
      const simulated = simulation(waiting, RAISING, {
        invariants: { waits: (members) => members.every(({ volatile, now }) => (volatile?.due ?? 0) <= now) },
      });
      return explore({ ...simulated, exploration: { ...simulated.exploration, nodes: 1, ...exploration } });
    };
    const withClock = { timeouts: 2, clock: { step: 100, steps: 2 } };
    expect(explored(true, { timeouts: 2 })).toMatchObject({
      verdict: 'holds',
      undecided: { waits: expect.stringContaining('reads now') },
    });
    const { verdict, undecided } = explored(true, withClock);
    expect([verdict, undecided]).toEqual(['holds', {}]);
    expect(explored(false, withClock).verdict).toBe('violated');
    expect(explored(false, { timeouts: 0 }).verdict).toBe('violated');
  });

  it('have the clocks that their generators read', async () => {
    const stamping = protocol({
      volatile: () => ({ at: -1 }),
      volatileWrites: { stamp: (memory, at: number) => void (memory.at = at) },
      on: { raise: ({ local, now }) => local.stamp(now()) },
    });
    const offsets = new Set<number>();
    const simulated = simulation(stamping, RAISING, {
      ...QUIET,
      faults: { ...NO_FAULTS, clocks: { offsetMax: 1_000 as never } },
      invariants: {
        'stamps are past': ([first, second]) => {
          offsets.add((first?.now ?? 0) - (second?.now ?? 0));
          return [first, second].every((member) => (member?.volatile?.at ?? 0) <= (member?.now ?? 0));
        },
      },
    });
    expect(await violationOf(simulated, 6)).toBeUndefined();
    expect(offsets.size).toBeGreaterThan(1);
  });

  it('must satisfy `eventually` once they have settled', async () => {
    const leading = (from: number, until: number) =>
      protocol({
        volatile: () => ({ isLeader: false }),
        volatileWrites: { lead: (memory, isLeader: boolean) => void (memory.isLeader = isLeader) },
        *start({ local, sleep, self }) {
          yield* sleep(from);
          yield* local.lead(self === 'n1');
          if (until === Infinity) return;
          yield* sleep(until - from);
          yield* local.lead(false);
        },
        on: { *raise() {} },
      });
    const verdict = (from: number, until: number) =>
      violationOf(
        simulation(leading(from, until), RAISING, {
          ...QUIET,
          eventually: { 'one leader': (members) => members.filter(({ volatile }) => volatile?.isLeader).length === 1 },
        }),
        2,
      );
    expect(await verdict(600, Infinity)).toBeUndefined();
    expect(await verdict(10, 400)).toContain('"kind":"eventually","property":"one leader"');
  });
});
