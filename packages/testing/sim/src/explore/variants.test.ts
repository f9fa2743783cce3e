import { type AnyShape, nodeId } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import type { Simulation } from '../simulation.ts';
import { explore } from './explore.ts';
import { exploreModel } from './explore-model.ts';

type State = AnyShape['State'];

/** n2 and n3 each send n1 a message. */
function twoSenders(
  init: () => State,
  receive: (state: State, from: string) => void,
  more: Partial<Simulation<AnyShape, State>>,
) {
  const simulation: Simulation<AnyShape, State> = {
    name: 'two-senders',
    nodes: 3,
    options: () => ({}),
    core: {
      name: 'two-senders',
      init,
      step(state, event, out) {
        if (event.kind === 'request') out.send(nodeId('n1'), 'hello');
        if (event.kind !== 'message') return;
        receive(state, event.from);
        if (more.observer) out.indicate(event.from);
      },
    },
    exploration: { nodes: 3, requests: (nodes) => nodes.slice(1).map((node) => ({ node, request: 'send' })) },
    ...more,
  };
  return explore(simulation);
}

const COLLECTIONS: Record<string, readonly [() => State, (all: State, id: string) => void, (all: State) => string[]]> =
  {
    Set: [() => new Set(), (all, id) => all.add(id), (all) => [...all]],
    Map: [() => new Map(), (all, id) => all.set(id, 1), (all) => [...all.keys()]],
    object: [() => ({}), (all, id) => Object.assign(all, { [id]: 1 }), Object.keys],
  };

describe.each(Object.entries(COLLECTIONS))('the order of a %s', (_name, [init, add, list]) => {
  it.each(['n2,n3', 'n3,n2'])('is seen by a property, a later step, an observer and a model: %s', (order) => {
    const isOther = (all: State) => list(all).join() !== order;
    expect(twoSenders(init, add, { always: { other: ({ nodes }) => isOther(nodes[0]?.state) } }).verdict).toBe(
      'violated',
    );

    const observer = { init, on: (all: State, each: State) => each.kind === 'indication' && add(all, each.indication) };
    expect(
      twoSenders(init, () => {}, { observer, always: { other: ({ observed }) => isOther(observed) } }).verdict,
    ).toBe('violated');

    const exploration = {
      nodes: 3,
      duplicates: 1,
      requests: (nodes: readonly State[]) => nodes.slice(1).map((node) => ({ node, request: 'send' })),
    };
    const receive = (state: State, from: string): void => {
      state.isWrong ||= !isOther(state.all);
      add(state.all, from);
    };
    const always = { right: ({ nodes }: State) => !nodes[0].state.isWrong };
    expect(twoSenders(() => ({ all: init(), isWrong: false }), receive, { exploration, always }).verdict).toBe(
      'violated',
    );

    const steps = (all: State, step: (action: string, to: State) => void): void => {
      for (const id of ['n2', 'n3']) {
        const next = structuredClone(all);
        add(next, id);
        step(id, next);
      }
    };
    expect(exploreModel({ name: 'order', init: () => [init()], steps, always: { isOther } }).verdict).toBe('violated');
  });

  it('adds no states if nothing depends on it', () => {
    const always = { small: ({ nodes }: State) => list(nodes[0].state).length <= 2 };
    expect(twoSenders(init, add, { always })).toMatchObject({ verdict: 'holds', states: 9 });
  });
});

it.each(['n2', 'n3'])('keeps the objects that a message from %s has shared', (sharer) => {
  const receive = (state: State, from: string): void => {
    if (state.a === undefined) state.b = from === sharer ? (state.a = { count: 0 }) : { ...(state.a = { count: 0 }) };
    else state.a.count++;
  };
  const always = { 'b stays 0': ({ nodes }: State) => !nodes[0].state.b?.count };
  expect(twoSenders(() => ({}), receive, { always }).verdict).toBe('violated');
});

describe('a message that waits for a record', () => {
  /** n1 collects the two senders in a Set, and passes the result of `build` on once a record is durable. */
  const forwarding = (build: (senders: Set<string>) => State, isRight: (received: State) => boolean) =>
    twoSenders(
      () => ({}),
      () => {},
      {
        core: {
          name: 'forwarding',
          init: () => ({ senders: new Set(), isRight: true }),
          fold: () => true,
          step(state, event, out) {
            if (event.kind === 'request') out.send(nodeId('n1'), 'hello');
            if (event.kind !== 'message') return;
            if (event.message !== 'hello') state.isRight = isRight(event.message);
            else if (state.senders.add(event.from).size === 2) {
              out.persist('record', true);
              out.send(nodeId('n2'), build(state.senders), 'record');
              state.senders = new Set();
            }
          },
        },
        always: { right: ({ nodes }) => nodes[1]?.state.isRight },
      },
    );

  it.each(['n2,n3', 'n3,n2'])('keeps the order %s', (order) => {
    const { violation } = forwarding(
      (senders) => senders,
      (senders) => [...senders].join() !== order,
    );
    expect(violation?.property).toBe('right');
  });

  it('keeps its shared objects', () => {
    const { violation } = forwarding(
      () => Array(2).fill({}),
      ([a, b]) => a !== b,
    );
    expect(violation?.property).toBe('right');
  });
});
