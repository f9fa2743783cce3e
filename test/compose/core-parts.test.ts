import { durableReliable } from 'troupe/broadcast';
import { protocol } from 'troupe/compose';
import { swim } from 'troupe/membership';
import { singleDecreePaxos } from 'troupe/paxos';
import type { Core, Shape } from 'troupe/protocol';
import { checkCore } from 'troupe/protocol/testing';
import { explore } from 'troupe/sim';
import { CONSENSUS, simulation } from 'troupe/workloads';
import { expect, expectTypeOf, it } from 'vitest';
import { Network, n1, n3, violationOf } from './fixtures/network.ts';

const decree = protocol({
  uses: { paxos: singleDecreePaxos<number>() },
  on: {
    *propose({ paxos }, value: number) {
      const reply = yield* paxos.request({ kind: 'propose', value });
      expectTypeOf(reply.kind).toEqualTypeOf<'chosen' | 'rejected'>();
      return reply.kind === 'chosen' ? reply.value : null;
    },
  },
});

it('single-decree Paxos is a part under every fault, and in the explorer', async () => {
  expect(await violationOf(simulation(decree, CONSENSUS), 10)).toBeUndefined();
  const usual = simulation(decree, CONSENSUS);
  const requests = () => [{ node: n1, request: { handler: 'propose', payload: 1 } as const }];
  expect(explore({ ...usual, exploration: { ...usual.exploration, nodes: 2, requests } }).verdict).toBe('holds');
});

it("a core takes its member's options, and its indications start a generator in order", () => {
  const watching = protocol({
    uses: { swim, news: durableReliable<string>() },
    init: () => ({ seen: [] as string[] }),
    writes: { see: (state, text: string) => void state.seen.push(text) },
    upon: {
      *swim({ local }, event) {
        if (event.kind === 'member' && event.member.id === n3) yield* local.see(event.member.status);
      },
      *news({ local }, event) {
        if (event.kind === 'deliver') yield* local.see(event.message);
      },
    },
    on: {
      *announce({ news, until }, message: string) {
        news.tell({ kind: 'broadcast', message });
        return yield* until(({ seen }) => seen.includes(message) && seen.slice(-3));
      },
    },
  });
  expectTypeOf<Parameters<typeof watching.init>[0]['probeInterval']>().toEqualTypeOf<number | undefined>();
  const network = new Network(watching, {}, { probeInterval: 60 });
  network.run(500);
  network.crash(n3);
  network.run(2_000);
  expect(network.ask('announce', 'hello')).toEqual({ value: ['suspect', 'failed', 'hello'] });
  checkCore(watching as never, network.runs.slice(0, 1));
});

it('a part keeps a name that the context has gained', () => {
  const echo = protocol({
    on: {
      *echo(_, text: string) {
        return text;
      },
    },
  });
  const named = protocol({
    uses: { until: echo, send: echo, race: echo, parallel: echo },
    on: {
      *run({ until, send, race, parallel }) {
        return [yield* until.echo('a'), yield* send.echo('b'), yield* race.echo('c'), yield* parallel.echo('d')];
      },
    },
  });
  expect(new Network(named).ask('run')).toEqual({ value: ['a', 'b', 'c', 'd'] });
});

it('a protocol in uses stops working on a call that has lost a race', () => {
  const inner = protocol({ on: { wait: ({ until }) => until(() => false) } });
  const middle = protocol({ uses: { inner }, on: { wait: ({ inner }) => inner.wait() } });
  const network = new Network(
    protocol({ uses: { middle }, on: { run: ({ race, middle, sleep }) => race([middle.wait(), sleep(10)]) } }),
  );
  expect(network.ask('run')).toEqual({ value: undefined });
  const state = network.state(n1).parts.middle;
  expect([state.tasks.size, state.parts.inner.tasks.size]).toEqual([0, 0]);
});

it('a core that needs a lower layer or a state machine fails with the remedy', () => {
  for (const [effect, text] of [
    ['request', 'uses.needy to be stacked'],
    ['apply', 'uses.needy to need no state machine'],
  ] as const) {
    const needy: Core<Shape<{ State: object; Command: 1; LowerRequest: 1 }>> = {
      name: 'needy',
      init: () => ({}),
      step: (_state, _event, out) => out[effect](1),
    };
    expect(() => new Network(protocol({ uses: { needy }, on: {} })).run(1)).toThrow(text);
  }
});
