import { expect, it } from 'vitest';
import { exploreModel } from './explore-model.ts';
import { defineModel, type Model } from './model.ts';

/** Builds a model from a list of edges, where `a>b` is a step from a to b. */
function graph(arrows: string, properties: Partial<Model<string, string>> = {}): Model<string, string> {
  const steps = arrows.split(' ').map((arrow) => arrow.split('>') as [string, string]);
  return defineModel<string, string>({
    name: 'graph',
    init: () => [steps[0]?.[0] as string],
    steps: (state, step) => {
      for (const [from, to] of steps) if (from === state) step(`to ${to}`, to);
    },
    ...properties,
  });
}

const isAt = (...places: string[]) => ({ arrives: (state: string) => places.includes(state) });

it('finds the shortest path to an invariant violation', () => {
  const report = exploreModel(graph('a>b b>c c>x a>d d>x', { always: { 'never x': (state) => state !== 'x' } }));
  expect(report.verdict).toBe('violated');
  expect(report.violation?.trace).toEqual({
    start: '"a"',
    steps: [
      { action: 'to d', effects: ['"d"'] },
      { action: 'to x', effects: ['"x"'] },
    ],
  });
});

it('checks initial states, and reports the message that the property returns', () => {
  const { violation } = exploreModel(graph('a>b', { always: { empty: () => 'it is full' } }));
  expect(violation).toMatchObject({ kind: 'always', property: 'empty', why: 'it is full', trace: { steps: [] } });
});

it('reports a search that hit a limit as not exhaustive', () => {
  const line = graph('a>b b>c c>d d>e', { always: { 'never e': (state) => state !== 'e' }, eventually: isAt('b') });
  expect(exploreModel(line, { maxStates: 2 })).toMatchObject({ verdict: 'not exhaustive', bound: 'maxStates' });
  const shallow = exploreModel(line, { maxDepth: 3 });
  expect(shallow).toMatchObject({ verdict: 'not exhaustive', bound: 'maxDepth', states: 4 });
  expect(shallow.undecided).toEqual({ arrives: 'the search stopped at maxDepth' });
  expect(exploreModel(line, { maxDepth: 5 })).toMatchObject({ verdict: 'violated' });
});

it('reports a search as vacuous if a sometimes condition never held', () => {
  const report = exploreModel(graph('a>b', { sometimes: { 'at b': (at) => at === 'b', 'at z': (at) => at === 'z' } }));
  expect(report).toMatchObject({ verdict: 'vacuous', reached: { 'at b': 1 }, neverHeld: ['at z'] });
});

it('rejects a property that returns a promise or a number', () => {
  for (const part of ['always', 'sometimes', 'eventually'] as const)
    for (const wrong of [() => Promise.resolve(true), () => 1])
      expect(() =>
        exploreModel(graph('a>b', { [part]: { wrong } } as unknown as Partial<Model<string, string>>)),
      ).toThrow(
        expect.objectContaining({
          code: 'TROUPE_SIM_DEFINITION',
          message: expect.stringContaining("Property 'wrong' returned") as unknown,
        }),
      );
});

it('reports the error of a model that throws', () => {
  const broken = graph('a>b', {
    always: {
      fine: () => {
        throw new TypeError('no such thing');
      },
    },
  });
  expect(() => exploreModel(broken)).toThrow(
    expect.objectContaining({ code: 'TROUPE_SIM_MODEL', message: expect.stringContaining('no such thing') }),
  );
});

it('counts terminal states', () => {
  expect(exploreModel(graph('a>b a>c c>d d>c'))).toMatchObject({ states: 4, terminals: 1, transitions: 4 });
});

it('finds a terminal state reached without an eventually property holding', () => {
  const { violation } = exploreModel(graph('a>b b>c a>x', { eventually: isAt('c') }));
  expect(violation).toMatchObject({ kind: 'eventually', property: 'arrives', loop: [] });
  expect(violation?.trace.steps.map(({ action }) => action)).toEqual(['to x']);
});

it('finds an infinite cycle, even through states that were already visited', () => {
  // The cycle never reaches c. A search that only looks for states without successors would miss it.
  const { violation } = exploreModel(graph('a>b b>d d>a2 a2>b2 b2>d2 d2>a2 a>c c>c', { eventually: isAt('c') }));
  expect(violation?.kind).toBe('eventually');
  expect(violation?.loop.map(({ action }) => action)).toEqual(['to b2', 'to d2', 'to a2']);
});

it('accepts an eventually property that holds once on every path', () => {
  expect(exploreModel(graph('a>c c>b b>b', { eventually: isAt('c') })).verdict).toBe('holds');
  expect(exploreModel(graph('a>b b>c a>d d>c', { eventually: isAt('c') })).verdict).toBe('holds');
});

it('ignores a cycle whose exit is always enabled', () => {
  // Both states of the cycle can take `to c`, so never taking it is unfair.
  expect(exploreModel(graph('a>b b>a a>c b>c', { eventually: isAt('c') })).verdict).toBe('holds');
  // Here `to c` is enabled only at b, so weak fairness does not require taking it.
  expect(exploreModel(graph('a>b b>a b>c', { eventually: isAt('c') })).verdict).toBe('violated');
});

it('treats a self-loop as a cycle', () => {
  const { violation } = exploreModel(graph('a>b b>b', { eventually: isAt('c') }));
  expect(violation?.loop.map(({ action }) => action)).toEqual(['to b']);
});
