import { type Core, fingerprint, type NodeId, nodeId, type Shape, sortedIds, type Ticks } from '@troupe/protocol';
import { chatter } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { defineSimulation, type Exploration } from '../simulation.ts';
import { withhold } from '../world/byzantine.ts';
import { explore } from './explore.ts';
import { exploreNaively } from './fixtures/naive-exploration.ts';

/** Uses every kind of effect and receives every kind of event. */
const chatting = defineSimulation({
  name: 'chatting',
  core: chatter('c'),
  nodes: 2,
  options: (self, nodes) => ({ self, nodes }),
  machine: () => {
    let count = 0;
    return () => ++count;
  },
  observer: {
    init: () => ({ told: 0 }),
    on: (observed: { told: number }, { kind }) => {
      if (kind === 'indication') observed.told = (observed.told + 1) % 3;
    },
  },
  exploration: {
    nodes: 2,
    requests: ([first]) => [{ node: first as NodeId, request: { kind: 'chat', word: 'w' } as const }],
  },
});

interface Flood {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  readonly from: Set<NodeId>;
}

type Flooding = Shape<{
  Options: { self: NodeId; nodes: readonly NodeId[] };
  State: Flood;
  Message: { readonly origin: NodeId };
  Request: { readonly kind: 'flood' };
  Indication: { readonly kind: 'heard'; readonly origin: NodeId };
  Timer: 'again';
}>;

/** Each node forwards an origin the first time it receives it. */
const flooding: Core<Flooding> = {
  name: 'flooding',
  init: ({ self, nodes }) => ({ self, nodes: sortedIds(nodes), from: new Set() }),
  step: (state, event, out) => {
    if (event.kind !== 'message' && event.kind !== 'request') return;
    const origin = event.kind === 'message' ? event.message.origin : state.self;
    if (state.from.has(origin)) return;
    state.from.add(origin);
    out.indicate({ kind: 'heard', origin });
    for (const node of state.nodes) if (node !== state.self) out.send(node, { origin });
  },
};

const flood = defineSimulation({
  name: 'flood',
  core: flooding,
  nodes: 3,
  options: (self, nodes) => ({ self, nodes }),
  exploration: { nodes: 3, requests: (nodes) => nodes.map((node) => ({ node, request: { kind: 'flood' } as const })) },
});

describe('the states of cores', () => {
  const faults: [string, Partial<Exploration<never>>][] = [
    ['without faults', {}],
    ['with one message lost and one duplicated', { drops: 1, duplicates: 1 }],
    ['with a crash and a restart', { crashes: 1 }],
    ['with one timeout', { timeouts: 1 }],
    ['with a write that fails, and a crash', { persistFailures: 1, crashes: 1 }],
    ['with time', { clock: { step: 3 as Ticks, steps: 3 } }],
    ['with clocks that drift', { clock: { step: 4 as Ticks, steps: 2, skew: 1 } }],
  ];
  for (const [name, bounds] of faults) {
    it(`match those of a naive search, ${name}`, () => {
      const simulation = { ...chatting, exploration: { ...chatting.exploration, ...bounds } } as typeof chatting;
      const { states } = exploreNaively(simulation);
      expect(states).toBeGreaterThan(20);
      expect(explore(simulation).states).toBe(states);
    });
  }

  it('match those of a naive search with many messages in flight', () => {
    const two = { ...flood, exploration: { nodes: 3, requests: fromTwo } };
    expect(explore(two).states).toBe(exploreNaively(two).states);
  });

  it('have the expected count for flooding among three nodes', () => {
    expect(explore(flood)).toMatchObject({ verdict: 'holds', states: 54_872 });
    expect(explore(everyoneAlike(flood), { symmetry: true })).toMatchObject({ verdict: 'holds', states: 9_272 });
  });

  it('include no reordering on FIFO links', () => {
    const inOrder = {
      'first comes first': ({ nodes }: { nodes: readonly { state: Flood }[] }) =>
        nodes.every(({ state }) => [...state.from].join() !== 'b'),
    };
    const twice: Core<Flooding> = {
      ...flooding,
      step: (state, event, out) => {
        if (event.kind === 'message') state.from.add(event.message.origin);
        if (event.kind !== 'request') return;
        for (const origin of ['a', 'b'] as NodeId[]) out.send('n2' as NodeId, { origin });
      },
    };
    const bounds = {
      nodes: 2,
      duplicates: 1,
      requests: ([node]: readonly NodeId[]) => [{ node: node as NodeId, request: { kind: 'flood' } as const }],
    };
    const links = (fifo: boolean) =>
      explore({ ...flood, core: twice, always: inOrder, exploration: { ...bounds, fifo } });
    expect(links(true).verdict).toBe('holds');
    expect(links(false).verdict).toBe('violated');
  });
});

it('does not decide finally properties if a timer repeats forever', () => {
  const core: Core<Shape<{ State: object; Timer: 'beat' }>> = {
    name: 'beating',
    init: () => ({}),
    step: (_state, _event, out) => out.setTimer('beat', 5 as Ticks),
  };
  const never = { name: 'beating', core, nodes: 1, options: () => ({}), finally: { never: () => false } };
  const { undecided } = explore(defineSimulation({ ...never, exploration: { nodes: 1 } }));
  expect(Object.keys(undecided)).toEqual(['never']);
});

describe('symmetry', () => {
  it('keeps one state per class of states that differ only in node names', () => {
    const two = {
      ...flood,
      exploration: { nodes: 3, requests: fromTwo, symmetry: (nodes: readonly NodeId[]) => nodes.slice(0, 2) },
    };
    const swap = new Map([
      ['n1', 'n2'],
      ['n2', 'n1'],
    ]);
    const reduced = explore(two, { symmetry: true });
    expect(reduced.states).toBe(exploreNaively(two, [swap]).states);
    expect(reduced.states).toBeLessThan(explore(two).states * 0.6);
  });

  it('still finds violations', () => {
    const always = {
      'not all heard of n3': ({ nodes }: { nodes: readonly { state: Flood }[] }) =>
        !nodes.every(({ state }) => state.from.size === 3),
    };
    const asked = everyoneAlike({ ...flood, always });
    const [full, reduced] = [explore(asked), explore(asked, { symmetry: true })];
    expect([full.verdict, reduced.verdict]).toEqual(['violated', 'violated']);
    expect(reduced.violation?.trace.steps.length).toBe(full.violation?.trace.steps.length);
  });

  it('misses no state when a duplicate exceeds the copies limit', () => {
    const exploration = { nodes: 3, copies: 1, duplicates: 1 };
    const words = () => ['a', 'b'];
    expect(whatIsHeard(words, exploration, true)).toEqual(whatIsHeard(words, exploration, false));
  });

  it('distinguishes buffers by their contents', () => {
    const words = (choose: () => number) => [Uint8Array.of(choose()).buffer];
    expect(whatIsHeard(words, { nodes: 3 }, true)).toEqual(whatIsHeard(words, { nodes: 3 }, false));
  });

  it('rejects a list of node ids that changes', () => {
    const shrinking: Core<Flooding> = {
      ...flooding,
      step: (state, event, out) => {
        flooding.step(state, event, out);
        if (event.kind === 'message') (state.nodes as NodeId[]).pop();
      },
    };
    const asked = everyoneAlike({ ...flood, core: shrinking });
    expect(() => explore(asked, { symmetry: true })).toThrow(
      expect.objectContaining({ code: 'TROUPE_SIM_DEFINITION' }),
    );
  });
});

describe('an exploration', () => {
  it('reports a step that throws as a violation, with its trace', () => {
    const broken: Core<Flooding> = {
      ...flooding,
      step: (state, event, out) => {
        if (event.kind === 'message' && state.from.size === 2) throw new TypeError('two already');
        flooding.step(state, event, out);
      },
    };
    const { violation } = explore({ ...flood, core: broken });
    expect(violation?.kind).toBe('throws');
    expect(violation?.why).toContain('two already');
    expect(violation?.trace.steps.at(-1)?.effects[0]).toContain('throws TypeError: two already');
  });

  it('rethrows the error of a node that cannot initialize', () => {
    const init = () => {
      throw new TypeError('no such option');
    };
    expect(() => explore({ ...flood, core: { ...flooding, init } })).toThrow('no such option');
    expect(() => explore({ ...flood, options: init })).toThrow('no such option');
  });

  it('checks finally properties in terminal states', () => {
    const { violation } = explore({
      ...flood,
      finally: { 'all have heard of two': ({ nodes }) => nodes.every(({ state }) => state.from.size === 2) },
      exploration: { nodes: 3, requests: fromTwo, drops: 2 },
    });
    expect(violation?.kind).toBe('finally');
    expect(violation?.trace.steps.filter(({ action }) => action.startsWith('lost')).length).toBeGreaterThan(0);
    expect(
      explore({
        ...flood,
        finally: { 'all have heard of all': ({ nodes }) => nodes.every(({ state }) => state.from.size === 3) },
      }).verdict,
    ).toBe('holds');
  });

  it('treats an error in the state machine as an error in test code', () => {
    const machine = () => () => {
      throw new Error('no such command');
    };
    expect(() => explore({ ...chatting, machine })).toThrow(
      expect.objectContaining({
        code: 'TROUPE_SIM_MODEL',
        message: expect.stringContaining('Error in the machine: Error: no such command') as unknown,
      }),
    );
  });

  it('rejects Byzantine nodes rather than ignoring them', () => {
    const lying = {
      ...flood,
      byzantine: { nodes: (nodes: number) => Math.ceil(nodes / 3) - 1, adversary: withhold<Flooding>() },
    };
    expect(() => explore({ ...lying, exploration: { nodes: 4 } })).toThrow(
      expect.objectContaining({
        code: 'TROUPE_SIM_DEFINITION',
        message: expect.stringContaining('1 of its 4 nodes') as unknown,
      }),
    );
    expect(explore({ ...lying, exploration: { nodes: 3 } }).verdict).toBe('holds');
  });

  it('rejects missing or invalid limits', () => {
    const { exploration: _bounds, ...unbounded } = flood;
    expect(() => explore(unbounded)).toThrow(expect.objectContaining({ code: 'TROUPE_SIM_DEFINITION' }));
    for (const bounds of [{ nodes: 0 }, { nodes: 2, drops: -1 }, { nodes: 2, copies: 0 }, { nodes: 2, copies: 1.5 }])
      expect(() => explore({ ...flood, exploration: bounds })).toThrow(
        expect.objectContaining({ code: 'TROUPE_CORE_OPTIONS' }),
      );
  });

  it.each<[object, string]>([
    [{ crashs: 1 }, "exploration to be one of nodes, .*, got 'crashs'"],
    [{ fifo: 'no' }, "exploration.fifo to be of type boolean.* got 'no'"],
    [{ local: ['nope'] }, "exploration.local to list names of always properties.* got 'nope'"],
    [{ instead: { option: () => ({}) } }, "exploration.instead to be one of options, .* got 'option'"],
    [{ clock: { step: 1, steps: 1, skwe: 1 } }, "exploration.clock to be one of step, steps, skew.* got 'skwe'"],
  ])('rejects %j, which would otherwise be ignored', (part, message) => {
    const wrong = { ...flood, exploration: { nodes: 2, ...part } };
    expect(() => explore(wrong)).toThrow(new RegExp(message));
    expect(() => explore(wrong)).toThrow(expect.objectContaining({ code: 'TROUPE_SIM_DEFINITION' }));
  });

  it('rejects a property that mutates the view, even if that makes the state space infinite', () => {
    const exploration = { nodes: 2, requests: fromTwo };
    const changing = (always: NonNullable<typeof flood.always>) => () => explore({ ...flood, exploration, always });
    const refused = expect.objectContaining({
      code: 'TROUPE_SIM_DEFINITION',
      message: expect.stringContaining('was mutated by a property') as unknown,
    });
    const seen = (view: { nodes: readonly { state: Flood }[] }) => view.nodes[0]?.state.from as Set<string>;
    expect(changing({ adds: (view) => seen(view).add('me') !== undefined })).toThrow(refused);
    expect(changing({ breaks: (view) => seen(view).add('me').size < 2 })).toThrow(refused);
    expect(changing({ counts: (view) => seen(view).add(`${seen(view).size}`) !== undefined })).toThrow(refused);
  });

  it.each<[string, () => Partial<Core<Flooding>>]>([
    [
      'in its steps',
      () => {
        const known = new Set<string>();
        return {
          step: (state, event, out) => {
            if (event.kind === 'message' && known.has(event.message.origin)) return;
            if (event.kind === 'message') known.add(event.message.origin);
            flooding.step(state, event, out);
          },
        };
      },
    ],
    [
      'at its start',
      () => {
        let made = 0;
        return { init: (options) => ({ ...flooding.init(options, undefined), made: made++ }) };
      },
    ],
  ])('detects a core that keeps data outside its state, %s', (_, part) => {
    const core = { ...flooding, ...part() };
    expect(() => explore({ ...flood, core, exploration: { nodes: 2, requests: fromTwo } })).toThrow(
      expect.objectContaining({ code: 'TROUPE_SIM_NONDETERMINISTIC' }),
    );
  });

  it('rejects symmetry combined with reduction, even without symmetric nodes', () => {
    expect(() => explore(flood, { symmetry: true, reduction: true })).toThrow('Expected either reduction or symmetry');
  });

  it('fails writes within the budget, with the record either durable or lost', () => {
    const writing: Core<Writing> = {
      name: 'writing',
      init: (_options, durable = 0) => ({ found: durable, told: '' }),
      fold: (durable = 0) => durable + 1,
      step: (state, event, out) => {
        if (event.kind === 'request') out.persist('write', 'record');
        if (event.kind === 'persisted' || event.kind === 'persist-failed') state.told = event.kind;
      },
    };
    const simulation = defineSimulation<Writing>({
      name: 'writing',
      core: writing,
      nodes: 1,
      options: () => undefined,
      exploration: {
        nodes: 1,
        requests: ([node]) => [{ node: node as NodeId, request: 'write' }],
        persistFailures: 1,
        crashes: 1,
      },
      sometimes: {
        'it is told of a failure': ({ nodes: [node] }) => node?.state.told === 'persist-failed',
        'a record survives': ({ nodes: [node] }) => node?.state.found === 1,
      },
    });
    expect(explore(simulation)).toMatchObject({ verdict: 'holds', neverHeld: [], states: 20 });
    const never = { ...simulation, exploration: { ...simulation.exploration, nodes: 1, persistFailures: 0 } };
    expect(explore(never).neverHeld).toEqual(['it is told of a failure']);
  });

  it('applies the records, instead and maxDepth fields of the exploration', () => {
    const counting: Core<Counting> = {
      name: 'counting',
      init: ({ most }, durable = 0) => ({ count: durable, most, isRestarted: false }),
      fold: (durable = 0) => durable + 1,
      step: (state, event, out) => {
        if (event.kind === 'start') state.isRestarted = event.restarted;
        if (event.kind === 'persisted') state.count++;
        else if (state.count < state.most) out.persist('one more', 'record');
        if (event.kind === 'persisted') out.setTimer('again', 1 as Ticks);
      },
    };
    const records = (self: NodeId): readonly 'record'[] => (self === 'n1' ? ['record', 'record'] : []);
    const simulation = defineSimulation<Counting>({
      name: 'counting',
      core: counting,
      nodes: 2,
      options: () => ({ most: 1_000 }),
      always: { 'it has no durable record': ({ nodes }) => nodes.every(({ durable }) => durable === undefined) },
      exploration: {
        nodes: 2,
        records,
        instead: {
          options: () => ({ most: 4 }),
          always: { 'the first has its records, and is back': ({ nodes: [n1] }) => n1?.state.isRestarted === true },
          sometimes: {
            'the first has counted to four': ({ nodes: [n1] }) => n1?.state.count === 4 && n1.durable === 4,
          },
        },
      },
    });
    expect(explore(simulation)).toMatchObject({ verdict: 'holds', neverHeld: [] });
    const { exploration } = simulation;
    const short = { ...simulation, exploration: { ...exploration, nodes: 2, maxDepth: 2 } };
    expect(explore(short)).toMatchObject({ verdict: 'not exhaustive', bound: 'maxDepth', depth: 2 });
  });

  it('does not decide eventually properties if timeouts are limited', () => {
    const report = explore({
      ...flood,
      eventually: { never: () => false },
      exploration: { nodes: 3, requests: fromTwo, timeouts: 1 },
    });
    expect(report.verdict).toBe('holds');
    expect(Object.keys(report.undecided)).toEqual(['never']);
  });

  it('keeps the state space of endless retransmission finite with the copies limit', () => {
    const again: Core<Flooding> = {
      ...flooding,
      step: (state, event, out) => {
        flooding.step(state, event, out);
        if (event.kind !== 'request' && event.kind !== 'timeout') return;
        for (const node of state.nodes) if (node !== state.self) out.send(node, { origin: state.self });
        out.setTimer('again', 1 as Ticks);
      },
    };
    const bounds = { nodes: 2, requests: fromTwo, drops: 1 };
    expect(explore({ ...flood, core: again, exploration: bounds }, { maxStates: 20_000 }).verdict).toBe(
      'not exhaustive',
    );
    const report = explore({
      ...flood,
      core: again,
      exploration: { ...bounds, copies: 1 },
      eventually: { 'all have heard of all': ({ nodes }) => nodes.every(({ state }) => state.from.size === 2) },
    });
    expect(report.verdict).toBe('holds');
  });
});

type Counting = Shape<{
  Options: { readonly most: number };
  State: { count: number; readonly most: number; isRestarted: boolean };
  Durable: number;
  Record: 'record';
  Token: 'one more';
  Timer: 'again';
}>;

type Writing = Shape<{
  Options: undefined;
  Durable: number;
  State: { readonly found: number; told: string };
  Token: 'write';
  Record: string;
  Request: string;
}>;

type Telling = Shape<{ Options: NodeId; State: { readonly self: NodeId; heard: unknown[] }; Message: unknown }>;

/** Returns every combination of messages that n2 and n3 can receive from n1, ignoring which node is which. */
function whatIsHeard(
  words: (choose: () => number) => readonly unknown[],
  bounds: Exploration<Telling>,
  symmetry: boolean,
): Set<string> {
  const others = [nodeId('n2'), nodeId('n3')];
  const core: Core<Telling> = {
    name: 'telling',
    init: (self) => ({ self, heard: [] }),
    step: (state, event, out) => {
      if (event.kind === 'message') state.heard.push(event.message);
      if (event.kind !== 'start' || others.includes(state.self)) return;
      for (const node of others) for (const word of words(() => out.choose('word', 3))) out.send(node, word);
    },
  };
  const seen = new Set<string>();
  const simulation = defineSimulation<Telling>({
    name: 'telling',
    core,
    nodes: 3,
    options: (self) => self,
    always: { noted: ({ nodes }) => seen.add(`${nodes.map(({ state }) => fingerprint(state.heard)).sort()}`).size > 0 },
    exploration: { ...bounds, symmetry: () => others },
  });
  explore(simulation, { symmetry });
  return seen;
}

function fromTwo(nodes: readonly NodeId[]) {
  return nodes.slice(0, 2).map((node) => ({ node, request: { kind: 'flood' } as const }));
}

function everyoneAlike(simulation: typeof flood): typeof flood {
  return { ...simulation, exploration: { ...simulation.exploration, nodes: 3, symmetry: (nodes) => nodes } };
}
