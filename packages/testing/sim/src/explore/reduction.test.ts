import { type Core, type NodeId, type Shape, sortedIds } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { defineSimulation, type Exploration, type Simulation } from '../simulation.ts';
import type { View } from '../view.ts';
import { explore } from './explore.ts';

interface State {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  heard: string[];
}

type Spreading = Shape<{
  Options: { self: NodeId; nodes: readonly NodeId[] };
  State: State;
  Message: { readonly word: string; readonly isRelayed: boolean };
  Request: { readonly word: string };
  Indication: { readonly kind: 'heard' };
}>;

/** With `relays`, a node that receives a word from its origin forwards it. */
const spreading = (relays: boolean): Core<Spreading> => ({
  name: 'spreading',
  init: ({ self, nodes }) => ({ self, nodes: sortedIds(nodes), heard: [] }),
  step: (state, event, out) => {
    if (event.kind !== 'message' && event.kind !== 'request') return;
    const { word } = event.kind === 'message' ? event.message : event.request;
    if (state.heard.includes(word)) return;
    state.heard.push(word);
    out.indicate({ kind: 'heard' });
    const isRelayed = event.kind === 'message';
    if (isRelayed && (!relays || event.message.isRelayed)) return;
    for (const node of state.nodes) if (node !== state.self) out.send(node, { word, isRelayed });
  },
});

const spread = (relays: boolean, nodes: number, words: string[]): Simulation<Spreading> =>
  defineSimulation<Spreading>({
    name: 'spread',
    core: spreading(relays),
    nodes,
    options: (self, all) => ({ self, nodes: all }),
    exploration: {
      nodes,
      requests: (all) => words.map((word, index) => ({ node: all[index] as NodeId, request: { word } })),
    },
  });

type Told = { readonly kind: string; readonly node: NodeId };

const everyTeller = {
  init: () => [] as string[],
  on: (list: string[], { kind, node }: Told) => void (kind === 'indication' && list.push(node)),
};
const firstTeller = {
  init: () => [] as string[],
  on: (list: string[], told: Told) => void (list.length === 0 && everyTeller.on(list, told)),
};

/** Explores with and without reduction. */
function both(simulation: Simulation<Spreading>) {
  const [full, reduced] = [explore(simulation), explore(simulation, { reduction: true })];
  return { full, reduced, states: [full.states, reduced.states] };
}

describe('partial-order reduction', () => {
  const systems: [string, Simulation<Spreading>, number, number][] = [
    ['one word to five nodes', spread(false, 6, ['a']), 33, 7],
    ['two words, from two nodes', spread(false, 4, ['a', 'b']), 217, 48],
    ['a word that is passed on', spread(true, 3, ['a']), 26, 5],
    ['two words that are passed on', spread(true, 3, ['a', 'b']), 3_052, 49],
  ];
  for (const [name, simulation, full, reduced] of systems) {
    it(`visits the expected smaller number of states: ${name}`, () => {
      expect(both(simulation).states).toEqual([full, reduced]);
    });

    it(`agrees with the full search on the reachable states of each node: ${name}`, () => {
      // Collect every list of words that a node can reach, then forbid each one in turn.
      const lists = new Set<string>();
      const note = {
        local: ({ nodes }: { nodes: readonly { state: State }[] }) =>
          nodes.every(({ state }) => lists.add(state.heard.join())),
      };
      explore({ ...simulation, always: note });
      expect(lists.size).toBeGreaterThan(1);
      for (const list of [...lists, 'never']) {
        const local = ({ nodes }: { nodes: readonly { state: State }[] }) =>
          nodes.every(({ state }) => state.heard.join() !== list);
        const exploration = { ...(simulation.exploration as Exploration<Spreading>), local: ['local'] };
        const { full: whole, reduced: part } = both({ ...simulation, always: { local }, exploration });
        expect(part.verdict, list).toBe(whole.verdict);
        expect(part.undecided).toEqual({});
      }
    });

    it(`reaches every terminal state: ${name}`, () => {
      const ends = (reduction: boolean): Set<string> => {
        const found = new Set<string>();
        explore(
          {
            ...simulation,
            finally: {
              note: ({ nodes }) => found.add(nodes.map(({ state }) => state.heard.join()).join(';')).size > 0,
            },
          },
          { reduction },
        );
        return found;
      };
      expect(ends(true)).toEqual(ends(false));
    });
  }

  it('reports properties that examine several nodes as undecided', () => {
    const global = ({ nodes }: { nodes: readonly { state: State }[] }) => nodes.length > 0;
    const { undecided, verdict } = explore(
      { ...spread(false, 3, ['a']), always: { global }, sometimes: { never: () => false } },
      { reduction: true },
    );
    expect(Object.keys(undecided)).toEqual(['global', 'never']);
    expect(verdict).toBe('holds');
  });

  it('keeps all node and observer states when it only drops spent messages', { tags: 'full' }, () => {
    // A node ignores a word that it already knows, until a crash makes it forget.
    for (const faults of [{}, { drops: 1 }, { duplicates: 1 }, { crashes: 1 }, { crashes: 1, drops: 1, copies: 1 }]) {
      const simulation = spread(true, 3, ['a', 'b']);
      const exploration = { ...simulation.exploration, nodes: 3, ...faults };
      const [full, reduced] = [false, true].map((reduction) => {
        const seen = new Set<string>();
        const note = ({ nodes, observed }: View<Spreading, unknown>) => {
          const shown = nodes.map(({ isUp, state }) => `${isUp} ${state.heard}`);
          return seen.add(`${shown.join(';')} ${JSON.stringify(observed)}`).size > 0;
        };
        const observed = {
          ...simulation,
          observer: firstTeller,
          exploration,
          always: { note },
        } as unknown as Simulation<Spreading, string[]>;
        const { states, undecided } = explore(observed, { reduction });
        return { states, seen, undecided };
      });
      expect(reduced?.seen).toEqual(full?.seen);
      expect(reduced?.undecided).toEqual({});
      expect(reduced?.states).toBeLessThan((full?.states ?? 0) * 0.8);
    }
  });

  it('does not treat a message as spent if its receiver acts on it in a later state', () => {
    // n1 ignores words until it gets a request, and a word may be in flight before that.
    const late: Core<Spreading> = {
      ...spreading(false),
      step: (state, event, out) => {
        if (event.kind === 'request' && event.request.word === 'listen') state.heard.push('listen');
        else if (event.kind === 'request')
          for (const node of state.nodes) out.send(node, { word: 'a', isRelayed: false });
        else if (event.kind === 'message' && state.heard.length > 0) out.indicate({ kind: 'heard' });
      },
    };
    const simulation = {
      ...spread(false, 2, ['listen', 'go']),
      core: late,
      observer: firstTeller,
    } as unknown as Simulation<Spreading, string[]>;
    const always = { 'nobody hears': ({ observed }: View<Spreading, string[]>) => observed.length === 0 };
    const sometimes = { heard: ({ observed }: View<Spreading, string[]>) => observed.length > 0 };
    for (const reduction of [false, true]) {
      expect(explore({ ...simulation, sometimes }, { reduction })).toMatchObject({ verdict: 'holds', neverHeld: [] });
      const { violation } = explore({ ...simulation, always }, { reduction });
      expect(violation?.trace.steps.length).toBe(3);
    }
  });

  it('skips no states if an observer sees the order of outputs, or faults remain', () => {
    // Words that are passed on are never spent before they arrive.
    const observed = { ...spread(false, 4, ['a']), observer: everyTeller } as unknown as Simulation<
      Spreading,
      string[]
    >;
    expect(explore(observed, { reduction: true }).states).toBe(explore(observed).states);
    const simulation = spread(false, 4, ['a']);
    const lossy = {
      ...simulation,
      exploration: { ...simulation.exploration, nodes: 4, drops: 1 },
    } as typeof simulation;
    const [full, reduced] = [explore(lossy).states, explore(lossy, { reduction: true }).states];
    expect(reduced).toBe(full);
  });

  it('stops at its limit instead of restarting when crashes invalidate spent messages', () => {
    const simulation = spread(true, 3, ['a', 'b']);
    const forgetful = { ...simulation, exploration: { ...simulation.exploration, nodes: 3, crashes: 1 } };
    let gone = 0;
    const bounded = explore(forgetful, { reduction: true, maxStates: 1_000, isCut: () => ++gone < 0 });
    expect(bounded).toMatchObject({ verdict: 'not exhaustive', bound: 'maxStates' });
    expect(gone).toBeLessThan(1_000);
    gone = 0;
    const cut = explore(forgetful, { reduction: true, isCut: () => ++gone > 500 });
    expect(cut).toMatchObject({ verdict: 'not exhaustive', bound: 'cut' });
    expect(cut.states).toBeGreaterThan(500);
  });
});
