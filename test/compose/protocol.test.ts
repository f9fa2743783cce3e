import { EffectRecorder } from '@troupe/protocol';
import { Refusal } from 'troupe';
import { protocol, replicated } from 'troupe/compose';
import { type AnyShape, type Core, stack, ticks } from 'troupe/protocol';
import { checkCore } from 'troupe/protocol/testing';
import { explore } from 'troupe/sim';
import { behavesLike, REGISTER, simulation, UNIQUE_IDS } from 'troupe/workloads';
import { describe, expect, it } from 'vitest';
import { Network, n1, n2, n3, violationOf } from './fixtures/network.ts';
import { tally } from './fixtures/services.ts';

const probe = protocol({
  init: () => ({ notes: [] as unknown[] }),
  reads: {
    vote(_, against: string[], { self }) {
      if (against.includes(self)) throw new Refusal(`${self} objects`);
      return self;
    },
  },
  writes: { note: ({ notes }, note: unknown) => notes.push(note) },
  on: {
    vote: ({ majority }, against: string[]) => majority.vote(against),
    unanimous: ({ all }) => all.vote([]),
    none: ({ quorum }) => quorum(0, []).vote([]),
    stranger: ({ at }) => at('n9').vote([]),
    *fallback({ at, sleep, now }) {
      const begin = now();
      try {
        yield* at('n3').vote([], { timeout: 30 });
      } catch {
        yield* sleep(5);
      }
      return now() - begin;
    },
    *announce({ tell, others, sleep }, notes: unknown[]) {
      for (const note of notes) tell(others).note(note);
      yield* sleep(1);
    },
    *forgetful({ all, sleep }) {
      yield* sleep(1);
      all.note(1);
    },
    *starless({ all }) {
      yield all.note(1);
    },
    *endless({ local }) {
      for (;;) yield* local.vote([]);
    },
    callback: ({ local }) => local.note(() => {}),
  },
});

describe('a call', () => {
  it('writes once under every fault', async () => {
    const sum = replicated({
      init: () => ({ total: 0 }),
      on: { add: (state, by: number) => (state.total += by) },
      reads: { read: (state) => state.total },
    });
    const workload = behavesLike(sum, { add: (n) => n, read: () => undefined });
    expect(await violationOf(simulation(tally, workload, { needsAll: true }), 100)).toBeUndefined();
  });

  it('leaves nothing behind, in a core that conforms', () => {
    const network = new Network(tally, { lossPerMille: 200, duplicatePerMille: 300, delayMax: 30 });
    for (let count = 0; count < 20; count++) network.request(n1, { handler: 'addEverywhere', payload: 1 });
    network.run(40);
    network.crash(n3);
    network.restart(n3);
    network.run(8_000);
    expect(network.ask('addEverywhere', 1)).toEqual({ value: [21, 21, 21] });
    expect(network.state(n3).sessions.get(n1).replies.size).toBe(1);
    expect(network.state(n1)).toMatchObject({ tasks: new Map(), rounds: new Map(), isTicking: false });
    checkCore(tally as never, network.runs);
  });

  it('does not count a member that throws, and fails when no quorum is left', () => {
    const network = new Network(probe);
    expect(network.ask('vote', ['n1'])).toEqual({ value: ['n2', 'n3'] });
    expect(network.ask('vote', ['n1', 'n2']).error).toMatchObject({ code: 'TROUPE_REFUSED', message: 'n2 objects' });
    expect(network.ask('none')).toEqual({ value: [] });
  });

  it('ends at its own timeout, or with its request', () => {
    const network = new Network(probe);
    network.crash(n3);
    expect(network.ask('fallback')).toEqual({ value: 35 });
    expect(network.ask('unanimous', undefined, { timeout: 500 }).error).toMatchObject({
      code: 'TROUPE_PROTOCOL_TIMEOUT',
      kind: 'outcome-unknown',
      data: { members: ['n3'] },
    });
    expect(network.state(n1).rounds.size).toBe(0);
  });

  it('runs once if it is one-way, also across several pages', () => {
    const network = new Network(probe, { duplicatePerMille: 1_000 });
    network.ask(
      'announce',
      [...'abcde'].map((letter) => letter.repeat(150_000)),
    );
    expect(
      network
        .state(n2)
        .data.notes.map((note: string) => note[0])
        .join(''),
    ).toBe('abcde');
  });
});

it.each([
  ['forgetful', 'TROUPE_DEFINITION_INVALID', "did not wait for 'note'"],
  ['starless', 'TROUPE_DEFINITION_INVALID', 'Use yield*'],
  ['endless', 'TROUPE_DEFINITION_INVALID', 'more than 10000 calls'],
  ['stranger', 'TROUPE_CORE_OPTIONS', 'n9'],
  ['callback', 'TROUPE_NOT_PLAIN_DATA', 'function'],
  ['toString', 'TROUPE_UNKNOWN_HANDLER', 'vote, unanimous'],
])('the request %s fails with %s', (handler, code, text) => {
  expect(new Network(probe).ask(handler).error).toMatchObject({ code, message: expect.stringContaining(text) });
});

it.each([
  ['an async handler', { on: { async get() {} } }],
  ['a generator among the writes', { writes: { *set() {} } }],
  ['a name in two tables', { reads: { add() {} } }],
  ['an unknown field', { write: {} }],
  ['a timer without a period', { timers: { tick: { *run() {} } } }],
  ['no init', { init: undefined }],
])('a definition with %s is rejected', (_, change) => {
  expect(() => protocol({ ...tally.definition, ...change } as never)).toThrow(
    expect.objectContaining({ code: 'TROUPE_DEFINITION_INVALID' }),
  );
});

it.each([
  null,
  { kind: 'calls', incarnation: 1, oldest: 0, calls: [null] },
  { kind: 'answers', incarnation: 0, answers: [{ reply: { error: null } }] },
])('the message %j is ignored', (message) => {
  const out = new EffectRecorder<AnyShape>();
  const state = tally.init({ self: n1, nodes: [n1, n2] }, undefined);
  tally.step(state, { kind: 'message', now: ticks(0), from: n2, message: message as never }, out as never);
  expect(out.take()).toMatchObject([{ kind: 'ignore' }]);
});

it('a generator that is not deterministic is found by the simulator, and fails on a copied state', async () => {
  let outside = 0;
  const leaky = protocol({ ...tally.definition, on: { generate: ({ at }) => at(0).add(++outside) } });
  expect(await violationOf(simulation(leaky, UNIQUE_IDS, { needsAll: true }), 50)).toContain('is not deterministic');
  const copying: typeof leaky = {
    ...leaky,
    step: (state, event, out) => leaky.step(Object.assign(state, structuredClone(state)), event, out),
  };
  expect(new Network(copying).ask('generate').error.code).toBe('TROUPE_PROTOCOL_NONDETERMINISTIC');
});

it.each([
  ['all', 'holds'],
  ['local', 'violated'],
] as const)('the explorer checks a register that writes to %s members: %s', async (target, verdict) => {
  const register = protocol({
    ...tally.definition,
    on: { write: (context, value: number) => context[target].add(value), read: ({ local }) => local.total() },
    init: () => ({ total: null as unknown as number }),
  });
  expect((await explore(simulation(register, REGISTER))).verdict).toBe(verdict);
});

it('a core can be stacked on a protocol', () => {
  const doubling: Core<AnyShape> = {
    name: 'doubling',
    init: () => ({}),
    step(_, event, out) {
      if (event.kind === 'request')
        out.request({ handler: 'add', payload: 2 * event.request.payload }, event.id ?? undefined);
      if (event.kind === 'replied') out.reply(event.token, event.reply.value);
    },
  };
  expect(new Network(stack(doubling, tally as never)).ask('any', 4)).toBe(8);
});
