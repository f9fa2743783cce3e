import { Refusal } from 'troupe';
import { type GeneratorContext, protocol, type QuorumCallOptions } from 'troupe/compose';
import { checkCore } from 'troupe/protocol/testing';
import { coreRunnable, explore, RandomChooser } from 'troupe/sim';
import { withSnapshots } from 'troupe/snapshot';
import { COUNTER, simulation, UNIQUE_IDS } from 'troupe/workloads';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { Network, n1, n2, n3, violationOf } from './fixtures/network.ts';

const base = protocol({
  init: ({ self }) => ({ total: 0, view: self === 'n1' ? 0 : 1, notes: [] as string[] }),
  reads: {
    total: (state) => state.total,
    reached: (_state, _least: number): number => 0,
    status: (state, _: undefined, { self }) => ({ view: state.view, self }),
    spin() {},
  },
  writes: {
    add: (state, by: number) => (state.total += by),
    relay: (state, by: number) => (state.total += by),
    note: (state, text: string) => void state.notes.push(text),
    hold(_state, isRefused?: boolean) {
      if (isRefused) throw new Refusal('No.');
    },
  },
  upon: {
    reached: ({ until }, least) => until(({ total }) => total >= least && total),
    relay({ send, others }, by, { from, result }) {
      expectTypeOf([by, result]).toEqualTypeOf<number[]>();
      expectTypeOf(from).toExtend<string>();
      send(others).add(by);
    },
    *hold({ local, until }) {
      yield* local.note('held');
      try {
        yield* until(({ total }) => total > 0);
      } finally {
        yield* local.note('freed');
      }
    },
    spin: ({ tell, self }) => tell(self).spin(),
  },
  on: { add: ({ local }, by: number) => local.add(by) },
});

type Handlers = typeof base.definition.reads & typeof base.definition.writes;
type Context = GeneratorContext<Handlers, ReturnType<typeof base.definition.init>>;
type Run = (context: Context) => Generator<unknown, unknown, unknown>;

const running = (run: Run) => protocol({ ...base.definition, on: { ...base.definition.on, run } });
const resultOf = (run: Run) => new Network(running(run)).ask('run');
const add = (network: Network, node: typeof n1, payload: number) => network.request(node, { handler: 'add', payload });
const totals = (network: Network) => [n1, n2, n3].map((node) => network.state(node).data.total);
const TIMEOUT = { error: { code: 'TROUPE_PROTOCOL_TIMEOUT' } };

describe('until', () => {
  it('sees the state after each write, and returns a copy of its value', () => {
    const reply = resultOf(function* ({ until, parallel, local }) {
      const [notes] = yield* parallel([until((state) => state.total === 1 && state.notes), local.add(1), local.add(1)]);
      expectTypeOf(notes).toEqualTypeOf<string[]>();
      notes.push('changed');
      return yield* until((state) => state);
    });
    expect(reply.value).toMatchObject({ total: 2, notes: [] });
  });

  it('ends with its timeout, its request or its exception, and leaves nothing behind', () => {
    expect(resultOf(({ until }) => until(() => false, { timeout: 50 }))).toMatchObject(TIMEOUT);
    expect(resultOf(({ until }) => until(() => JSON.parse('{'))).error.code).toBe('TROUPE_PROTOCOL_HANDLER_FAILED');
    const network = new Network(running(({ until, race, sleep }) => race([until(() => false), sleep(1e6)])));
    expect(network.ask('run', undefined, { timeout: 100 })).toMatchObject(TIMEOUT);
    const { tasks, rounds, conditions } = network.state(n1);
    expect([tasks.size, rounds.size, conditions.size]).toEqual([0, 0, 0]);
  });

  it('fails in the simulator if it changes the state', async () => {
    const core = protocol({
      ...base.definition,
      on: { generate: ({ until }: Context) => until((state) => `${state.total++} ${state.view}`) },
    });
    const workload = { ...UNIQUE_IDS, check: () => true };
    expect(await violationOf(simulation(core, workload), 30)).toContain('leave the state as it is');
  });

  it('needs no timer while it waits without a limit', () => {
    const network = new Network(
      protocol({ ...base.definition, timers: { watch: { every: 1, run: ({ until }) => until(() => false) } } }),
    );
    network.run(500);
    const events = () => network.runs.map((run) => run.events.length);
    const before = events();
    network.run(5_000);
    expect(events()).toEqual(before);
  });
});

describe('parallel and race', () => {
  const nested: Run = function* ({ parallel, race, at, sleep, local }) {
    const order: string[] = [];
    function* after(ticks: number, name: string) {
      yield* sleep(ticks);
      order.push(name);
      return yield* local.add(ticks);
    }
    const results = yield* parallel([
      after(900, 'c'),
      race([after(600, 'lost'), after(10, 'a')]),
      at(1).status(),
      after(300, 'b'),
    ]);
    expectTypeOf(results[1]).toEqualTypeOf<number>();
    return { order, results, none: yield* parallel([]) };
  };

  it('nest, end the losers, and replay in the same order', () => {
    const network = new Network(running(nested));
    const results = [1_210, 10, { view: 1, self: 'n2' }, 310];
    expect(network.ask('run').value).toEqual({ order: ['a', 'b', 'c'], results, none: [] });
    checkCore(running(nested) as never, network.runs.slice(0, 1));
  });

  it('run the finally blocks of the losers, innermost first, before they return', () => {
    const run: Run = function* ({ race, parallel, sleep, local }) {
      const order: string[] = [];
      function* noted(name: string, work: Generator<unknown, unknown, unknown>) {
        try {
          return yield* work;
        } catch {
          return order.push('caught');
        } finally {
          yield* parallel([local.add(1), sleep(50)]);
          order.push(name);
        }
      }
      const decided = race([sleep(5), noted('cleaning up', sleep(1e6))]);
      const winner = yield* race([
        noted('outer', parallel([noted('inner', sleep(1e6)), sleep(1e6)])),
        noted('decided', decided),
        (function* () {
          yield* sleep(20);
          return 'won';
        })(),
      ]);
      return { winner, order, total: yield* local.total() };
    };
    const network = new Network(running(run));
    const { winner, order, total } = network.ask('run').value;
    expect([winner, order.toSorted(), total]).toEqual(['won', ['cleaning up', 'decided', 'inner', 'outer'], 4]);
    expect(order.indexOf('inner')).toBeLessThan(order.indexOf('outer'));
    expect(order.indexOf('cleaning up')).toBeLessThan(order.indexOf('decided'));
    checkCore(running(run) as never, network.runs.slice(0, 1));
  });

  it("throw an error of a loser's finally block", () => {
    const reply = resultOf(function* ({ race, sleep, at }) {
      function* loser() {
        try {
          yield* sleep(1e6);
        } finally {
          yield* at(1).hold(true);
        }
      }
      return yield* race([sleep(1), loser()]);
    });
    expect(reply).toMatchObject({ error: { code: 'TROUPE_REFUSED' } });
  });

  it('reject a wait that a loser has begun, if it is used again', () => {
    const reply = resultOf(function* ({ race, sleep, local }) {
      const deadline = sleep(100);
      function* expiry() {
        yield* deadline;
      }
      for (let count = 0; count < 2; count++) yield* race([local.total(), expiry()]);
    });
    expect(reply.error.message).toContain('a branch that race or parallel had ended');
  });

  it('throw the first error, which a branch can catch', () => {
    const reply = resultOf(function* ({ parallel, at, sleep }) {
      function* guarded() {
        try {
          return yield* parallel([sleep(1e6), at(1).hold(true)]);
        } catch (error) {
          return error instanceof Refusal;
        }
      }
      return yield* parallel([guarded(), at(2).total()]);
    });
    expect(reply).toEqual({ value: [true, 0] });
  });

  it.each<[Run, string]>([
    [({ race }) => race([]), 'at least one branch'],
    [({ parallel }) => parallel([5 as never]), 'an array of calls'],
    [({ parallel, local }) => parallel([local.add(1), local.total()].slice(1)), "did not wait for 'add'"],
    [({ race, sleep }) => race([sleep(1)]) && sleep(1), 'did not wait'],
    [({ until, now }) => until(() => now() > 5), 'used its context within until'],
    [({ until }) => until(true as never), 'a function of the state'],
    [({ local }) => local.total(undefined, { where: Boolean } as never), 'at most { timeout }'],
    [({ all }) => all.total(undefined, { where: (async () => false) as never }), 'synchronous'],
    [({ all }) => all.total(undefined, { onRejected() {} }), "to have 'where' or 'same'"],
    [({ all }) => all.total(undefined, { where: Boolean, *onRejected() {} }), 'no generator'],
  ])('reject a mistake (%#)', (run, text) => {
    expect(resultOf(run).error.message).toContain(text);
  });

  it.each<Run>([
    ({ sleep }) => sleep(100),
    ({ race, sleep }) => race([sleep(100)]),
    function* ({ sleep }) {
      try {
        yield* sleep(100);
      } catch {}
    },
  ])('reject a loser that is used again (%#)', (create) => {
    for (const isInRace of [true, false]) {
      const reply = resultOf(function* (context) {
        const { race, local } = context;
        const loser = create(context);
        yield* race([local.total(), loser]);
        yield* isInRace ? race([local.total(), loser]) : loser;
      });
      expect(reply.error).toMatchObject({ code: 'TROUPE_DEFINITION_INVALID' });
      expect(reply.error.message).toContain('a branch that race or parallel had ended');
    }
  });
});

describe('a quorum with a test', () => {
  const last = [n2, n3].map((self) => ({ view: 1, self }));

  it('counts only the results that pass it, or that agree', () => {
    expect(resultOf(({ majority }) => majority.status(undefined, { where: ({ view }) => view === 1 })).value).toEqual(
      last,
    );
    expect(resultOf(({ majority }) => majority.status(undefined, { same: ({ view }) => view })).value).toEqual(last);
    const where = (_: unknown, member: string) => member !== n1 || JSON.parse('{');
    expect(resultOf(({ majority }) => majority.status(undefined, { where })).value).toEqual(last);
  });

  it('is named as the cause if it changes a variable that a replay needs', async () => {
    function* generate({ majority, local, id }: Context) {
      let count = 0;
      yield* majority.total(undefined, { where: () => ++count > 0 });
      yield* local.add(count);
      return id;
    }
    const core = protocol({ ...base.definition, on: { generate } });
    expect(await violationOf(simulation(core, UNIQUE_IDS), 30)).toContain('A replay skips the functions of where');
  });

  it.each<[string, QuorumCallOptions<{ view: number }>, string[], number]>([
    ['returns', { where: ({ view }) => view === 1 }, ['n1 0', 'done'], 0],
    ['has no quorum', { where: ({ view }) => view === 0 }, ['n2 1', 'n3 1', 'TROUPE_PROTOCOL_NO_QUORUM'], 0],
    ['times out', { where: ({ view }) => view === 0, timeout: 500 }, ['n2 1', 'TROUPE_PROTOCOL_TIMEOUT'], 1],
    ['compares', { same: ({ view }) => view }, ['n1 0', 'done'], 0],
  ])('passes the other results to onRejected when it %s, also in a branch and a replay', (_name, test, notes, down) => {
    for (const isBranch of [false, true]) {
      const core = running(function* ({ majority, local, parallel }) {
        const seen: string[] = [];
        const call = majority.status(undefined, {
          ...test,
          onRejected: ({ view }, from) => seen.push(`${from} ${view}`),
        });
        try {
          yield* isBranch ? parallel([call, local.total()]) : call;
          seen.push('done');
        } catch (error) {
          seen.push((error as { code: string }).code);
        }
        for (const note of seen) yield* local.note(note);
      });
      const network = new Network(core);
      if (down > 0) network.crash(n3);
      network.ask('run');
      expect(network.state(n1).data.notes).toEqual(notes);
      checkCore(core as never, network.runs.slice(0, 1));
    }
  });

  it('throws once no quorum is possible', () => {
    const error = { code: 'TROUPE_PROTOCOL_NO_QUORUM', kind: 'outcome-unknown', data: { members: [n2, n3] } };
    expect(resultOf(({ majority }) => majority.status(undefined, { where: ({ view }) => view === 0 }))).toMatchObject({
      error,
    });
    expect(resultOf(({ majority }) => majority.hold(true, { where: () => true })).error.code).toBe('TROUPE_REFUSED');
  });
});

describe('upon', () => {
  it('answers later, and starts once however often the call is retransmitted', () => {
    const network = new Network(
      running(({ parallel, at }) => parallel([at(1).hold(), at(1).reached(5)])),
      { duplicatePerMille: 300, lossPerMille: 100 },
    );
    network.request(n1, { handler: 'run', payload: undefined, timeout: 60_000 });
    network.run(30_000);
    expect([network.replies, network.state(n2).data.notes]).toEqual([[], ['held']]);
    add(network, n2, 7);
    network.run(5_000);
    expect(network.replies.at(-1)).toEqual({ value: [undefined, 7] });
    expect(network.state(n2).data.notes).toEqual(['held', 'freed']);
  });

  it('is reported while its deferred answer makes the member keep many replies', () => {
    const network = new Network(
      running(function* ({ send, at }) {
        const calls = send(n2);
        calls.reached(1);
        for (let count = 0; count < 9_000; count++) calls.add(0);
        yield* at(1).add(0);
      }),
    );
    const run = (): string[] => {
      network.request(n1, { handler: 'run', payload: undefined });
      network.run(100);
      return [...network.state(n2).failing];
    };
    expect(run()).toEqual([]);
    for (let count = 0; count < 6; count++) run();
    expect(run()).toEqual(['replies to n1']);
    add(network, n2, 1);
    network.run(100);
    expect(run()).toEqual([]);
  });

  it('runs again after a crash while the caller waits, and never in a replay of the log', () => {
    const network = new Network(running(({ at }) => at(1).hold()));
    network.ask('run');
    const restart = () => {
      network.crash(n2);
      network.restart(n2);
      network.run(1_000);
    };
    restart();
    add(network, n2, 1);
    network.run(1_000);
    restart();
    expect(network.replies).toEqual([{ value: 1 }, { value: undefined }]);
    expect(network.state(n2).data.notes).toEqual(['held', 'held', 'freed']);
  });

  it('times out and cleans up when its caller has gone', () => {
    const network = new Network(running(({ at }) => at(1).hold()));
    network.ask('run');
    network.crash(n1);
    network.run(11_000);
    expect([network.state(n2).data.notes, network.state(n2).tasks.size]).toEqual([['held', 'freed'], 0]);
  });

  it('lets other events in while it calls itself for ever', () => {
    const network = new Network(running(({ local }) => local.spin()));
    network.request(n1, { handler: 'run', payload: undefined });
    add(network, n1, 1);
    network.run(100);
    expect(network.replies).toContainEqual({ value: 1 });
  });

  it('and until act only on writes that are durable', async () => {
    const core = protocol({
      init: () => ({ total: 0, seen: 0 }),
      writes: {
        add: (state) => ++state.total,
        see: (state, total: number) => void (state.seen = Math.max(state.seen, total)),
      },
      upon: { add: ({ tell, others, self }, _, { result }) => (self === n1 ? tell(others).see(result) : undefined) },
      on: {
        *generate({ at, tell, until, others, self, id }) {
          tell(n1).add();
          if (self === n1) tell(others).see(yield* until((state) => state.total));
          yield* at(0).add();
          return id;
        },
      },
    });
    const usual = simulation(core, UNIQUE_IDS, { nodes: 2, needsAll: true });
    const always: typeof usual.always = {
      durable: ({ nodes: [first, second] }) => (second?.state.data.seen ?? 0) <= (first?.durable?.data.total ?? 0),
    };
    expect(await violationOf({ ...usual, always }, 15)).toBeUndefined();
  });

  it('must not name a part without indications', () => {
    expect(() => protocol({ uses: { base }, upon: { base() {} }, on: {} })).toThrow("each name in 'upon'");
    expect(() => protocol({ start: (async () => {}) as never, on: {} })).toThrow("'start' to be a synchronous");
  });
});

describe('send', () => {
  it('reaches a member that returns after the generator has ended, once', () => {
    const network = new Network(
      running(({ local }) => local.relay(3)),
      { duplicatePerMille: 300, lossPerMille: 100 },
    );
    network.crash(n3);
    expect(network.ask('run')).toEqual({ value: 3 });
    network.run(20_000);
    network.restart(n3);
    network.run(5_000);
    expect([totals(network), network.state(n1).rounds.size]).toEqual([[3, 3, 3], 0]);
  });
});

it('start runs at each start, before the requests', () => {
  const network = new Network(protocol({ ...base.definition, start: ({ local }) => local.add(10) }));
  expect(network.ask('add', 1)).toEqual({ value: 11 });
  network.crash(n1);
  network.restart(n1);
  expect(network.ask('add', 1)).toEqual({ value: 22 });
});

it('a verdict names the generators that wait for ever, and a start that fails', async () => {
  const on = { add: base.definition.on.add, read: ({ at }: Context) => at(1).reached(1e9) };
  const verdict = (core: object) => violationOf(simulation(core as never, { ...COUNTER, check: () => true }), 1);
  const stuck = await verdict(protocol({ ...base.definition, on }));
  expect(stuck).toContain('upon reached at n2 waits until ({ total }) => total >= least');
  expect(stuck).toContain('request read at n1 waits for reached from n2');
  const live = { ...base.definition, on: { ...on, read: ({ local }: Context) => local.total() } };
  expect(await verdict(protocol({ ...live, start: ({ until }) => until(() => false) }))).toContain('start at n1 waits');
  const hasty = protocol({ ...live, start: ({ until }) => until(() => false, { timeout: 1 }) });
  expect(await verdict(hasty)).toContain("start: 'until' timed out after 1 ticks.");
});

it('a passing run names a generator in upon that no client waits for', async () => {
  function* read({ send, self, local }: Context) {
    send(self).reached(1e9);
    return yield* local.total();
  }
  const core = protocol({ ...base.definition, on: { ...base.definition.on, read } });
  const { run } = coreRunnable(simulation(core, { ...COUNTER, check: () => true }) as never);
  const { violation, reached } = await run(new RandomChooser(0));
  expect(violation).toBeUndefined();
  expect(reached.join()).toContain('at the end, upon reached at n2 waits until ({ total }) => total >= least');
});

describe('in a copy of the state', () => {
  const waiting = running(({ parallel, race, until, majority, at }) =>
    parallel([
      race([until(({ total }) => total > 9), until(({ total }) => total)]),
      majority.reached(1, { where: (total) => total > 1, same: (total) => total }),
      at(1).hold(),
    ]),
  );

  it('the waits continue from a global snapshot', () => {
    const core = withSnapshots(waiting);
    const network = new Network(core);
    network.ask('run');
    network.request(n1, { kind: 'take-global-snapshot' });
    network.run(500);
    const restored = new Network(core, {}, { restore: network.replies[0].snapshot });
    for (const node of [n1, n2, n3]) add(restored, node, node === n1 ? 1 : 2);
    restored.run(2_000);
    expect(restored.state(n2).core.data.notes).toEqual(['held', 'freed']);
    expect(restored.replies).toContainEqual({ value: [1, [2, 2], undefined] });
  });

  it('the explorer reaches the orders in which they end', () => {
    const verdict = (pick: (own: number, seen: number) => number) => {
      const generate: Run = function* ({ parallel, at, quorum, local }) {
        const adding = quorum(1, [n1]).add(1, { where: (total) => total > 0 });
        const [seen, [own]] = yield* parallel([at(0).reached(2), adding, local.total()]);
        return pick(own as number, seen);
      };
      return explore(simulation(protocol({ ...base.definition, on: { generate } }), UNIQUE_IDS)).verdict;
    };
    expect([verdict((own) => own), verdict((_, seen) => seen)]).toEqual(['holds', 'violated']);
  });
});
