import { OutcomeUnknown, protocol } from 'troupe/compose';
import { SET, simulation, UNIQUE_IDS } from 'troupe/workloads';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { Network, n1, n2, n3, violationOf } from './fixtures/network.ts';

/** A grow-only set, whose members remember in memory how many items each peer has. */
const gossip = protocol({
  init: () => new Set<number>(),
  volatile: () => ({ sizes: new Map<string, number>(), beats: 0 }),
  reads: {
    items: (items) => [...items],
    beats: (_items, _: undefined, { volatile }) => volatile.beats,
    isBehind: (items, peer: string, { volatile }) => (volatile.sizes.get(peer) ?? 0) < items.size,
  },
  writes: {
    merge(items, added: number[]) {
      for (const item of added) items.add(item);
    },
  },
  volatileWrites: {
    beat: (volatile, _: undefined, { state }) => [++volatile.beats, state.size],
    report: (volatile, size: number, { from }) => void volatile.sizes.set(from, size),
  },
  upon: {
    *offer({ local, tell }, theirs: number[], { from }) {
      const own = yield* local.items();
      if (theirs.some((item) => !own.includes(item))) yield* local.merge(theirs);
      tell(from).report(theirs.length);
      return own.length;
    },
    relay: ({ at }, to: string) => at(to).offer([7]),
  },
  on: {
    add: ({ local }, item: number) => local.merge([item]),
    read: ({ local }) => local.items(),
    beat: ({ at }, member: string) => at(member).beat(),
    beats: ({ local }) => local.beats(),
    relay: ({ at }, to: string) => at(1).relay(to),
    *awaitBeat({ until, local }) {
      expectTypeOf(local.offer).parameter(0).toEqualTypeOf<number[]>();
      expectTypeOf(yield* local.offer([])).toEqualTypeOf<number>();
      return yield* until((items, { beats }) => beats > 0 && items.size + beats);
    },
  },
  timers: {
    gossip: {
      every: 50,
      *run({ local, tell, others }) {
        tell(others).beat();
        for (const peer of others) if (yield* local.isBehind(peer)) tell(peer).offer(yield* local.items());
      },
    },
  },
});
const { timers: _timers, ...withoutTimers } = gossip.definition;
const quiet = protocol(withoutTimers);

describe('volatile state', () => {
  it('costs an idle group no records', () => {
    const network = new Network(gossip);
    network.ask('add', 1);
    const records = () => [n1, n2, n3].map((node) => network.state(node).records);
    const [before, beats] = [records(), network.ask('beats').value];
    expect(network.ask('beats').value).toBeGreaterThan(beats);
    expect(records()).toEqual(before);
    expect([...network.state(n3).data]).toEqual([1]);
  });

  it('is lost in a crash, unlike the stored state', () => {
    const network = new Network(quiet);
    network.ask('add', 5);
    expect([network.ask('beat', n1), network.ask('beat', n1)]).toEqual([{ value: [1, 1] }, { value: [2, 1] }]);
    network.crash(n1);
    network.restart(n1);
    expect(network.ask('beat', n1)).toEqual({ value: [1, 1] });
  });

  it('is written once by a call that is duplicated and retransmitted', () => {
    const network = new Network(quiet, { lossPerMille: 300, duplicatePerMille: 500 });
    for (let count = 1; count <= 20; count++) expect(network.ask('beat', n2)).toEqual({ value: [count, 0] });
    expect(network.state(n2).volatile.sessions.get(n1).replies.size).toBe(1);
  });

  it('wakes until', () => {
    const network = new Network(quiet);
    expect(network.ask('awaitBeat')).toBeUndefined();
    network.ask('beat', n1);
    expect(network.replies).toContainEqual({ value: 1 });
  });

  it('needs no init, but volatileWrites need it', () => {
    const counter = protocol({
      volatile: () => ({ count: 0 }),
      reads: { count: (_state, _: undefined, { volatile }) => volatile.count },
      on: { count: ({ local }) => local.count() },
    });
    expect(new Network(counter).ask('count')).toEqual({ value: 0 });
    expect(() => protocol({ volatileWrites: {}, on: {} })).toThrow("to have 'volatile'");
  });

  it('converges under faults', async () => {
    expect(await violationOf(simulation(gossip, SET), 10)).toBeUndefined();
  });
});

it('a name that only upon has is a handler', () => {
  const network = new Network(quiet);
  expect([network.ask('relay', n3), network.ask('relay', n3)]).toEqual([{ value: 0 }, { value: 1 }]);
});

describe('a name in upon that resembles a handler or a part', () => {
  const bell = protocol({ indicates: (): string => 'ring', on: {} });
  const define = (name: string, more: object = {}) =>
    protocol({
      uses: { doorbell: bell },
      init: () => ({}),
      reads: { get() {} },
      writes: { request() {} },
      upon: { [name]: () => {} },
      on: {},
      ...more,
    } as never);

  it.each(['requst', 'requests', 'reqeust', 'Request', 'reqwest', 'dorbel'])('is rejected: %s', (name) => {
    expect(() => define(name)).toThrow(`mentions '${name}' in 'upon', and that name resembles`);
  });

  it('is a handler if a generator mentions it, if it is declared, or if the other has its generator', () => {
    const on = { all: ({ local }: { local: { requests(): unknown } }) => local.requests() };
    expect(new Network(define('requests', { on })).ask('all')).toHaveProperty('value');
    expect(() => define('requests', { reads: { requests() {} } })).not.toThrow();
    expect(() => define('requests', { upon: { request() {}, requests() {} } })).not.toThrow();
  });

  it.each(['set', 'reply', 'requestVote'])('does not include %s', (name) => {
    expect(() => define(name)).not.toThrow();
  });
});

describe('OutcomeUnknown', () => {
  const doubtful = protocol({
    init: () => ({ count: 0 }),
    writes: { raise: (state) => void state.count++ },
    upon: {
      raise() {
        throw new OutcomeUnknown('The view has changed.', { view: 2 });
      },
    },
    on: {
      *generate({ at, id, random }) {
        if (random(2) === 1) yield* at(1).raise();
        return id;
      },
      raise: ({ at }) => at(1).raise(),
      *caught({ at }) {
        try {
          return yield* at(1).raise();
        } catch (error) {
          return error instanceof OutcomeUnknown;
        }
      },
    },
  });

  it('reaches the calling generator and the client', () => {
    const network = new Network(doubtful);
    expect(network.ask('caught')).toEqual({ value: true });
    expect(network.ask('raise').error).toEqual({
      code: 'TROUPE_PROTOCOL_OUTCOME_UNKNOWN',
      kind: 'outcome-unknown',
      message: 'The view has changed.',
      data: { view: 2 },
    });
  });

  it('is no defect in a simulation', async () => {
    expect(await violationOf(simulation(doubtful, UNIQUE_IDS, { needsAll: true }), 5)).toBeUndefined();
  });
});
