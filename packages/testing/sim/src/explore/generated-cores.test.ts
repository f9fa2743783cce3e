import { describe, expect, it } from 'vitest';
import { RandomChooser } from '../choices/random-chooser.ts';
import { defineSimulation, type Exploration, type Simulation } from '../simulation.ts';
import type { View } from '../view.ts';
import { explore } from './explore.ts';
import { type Generated, generatedCore } from './fixtures/generated-core.ts';
import { exploreNaively } from './fixtures/naive-exploration.ts';

const CORES = Number(process.env['TROUPE_GENERATED_CORES'] ?? 80);
/** The naive search would take too long on larger systems. */
const STATES_MAX = 400;

type Told = { readonly count: number } | undefined;

/** Generates a random core with random fault budgets. */
function generate(seed: number): Simulation<Generated, Told> {
  const chooser = new RandomChooser(seed);
  const draw = (n: number): number => chooser.choose('rule', n);
  const now = (): number => (draw(3) === 0 ? 1 : 0);
  const nodes = 2 + draw(2);
  const exploration: Exploration<Generated, Told> = {
    nodes,
    requests: (all) => all.slice(0, 1 + (seed % 2)).map((node) => ({ node, request: { kind: 'go' } })),
    drops: now(),
    duplicates: now(),
    crashes: now(),
    persistFailures: now(),
    ...(draw(2) === 0 ? {} : { timeouts: 1 + draw(3) }),
    local: ['local'],
  };
  const observer = {
    init: () => ({ count: 0 }),
    on: (observed: Told, { kind }: { readonly kind: string }) => {
      if (kind === 'indication') Object.assign(observed as object, { count: ((observed?.count ?? 0) + 1) % 3 });
    },
  };
  return defineSimulation<Generated, Told>({
    name: `generated ${seed}`,
    core: generatedCore(draw, 2 + draw(3)),
    nodes,
    options: (self, all) => ({ self, nodes: all }),
    ...(draw(2) === 0 ? {} : { observer }),
    exploration,
  });
}

/** Collects all node states and terminal states. The sets are cleared when the search restarts. */
function seen(simulation: Simulation<Generated, Told>, reduction: boolean) {
  const [local, ends] = [new Set<string>(), new Set<string>()];
  const show = ({ nodes, observed }: View<Generated, Told>) =>
    JSON.stringify([
      nodes.map(({ isUp, isCorrect, state, durable }) => [isUp, isCorrect, state.at, state.stepsLeft, durable]),
      observed,
    ]);
  let first: string | undefined;
  const always = (view: View<Generated, Told>): boolean => {
    const shown = show(view);
    first ??= shown;
    if (shown === first) for (const found of [local, ends]) found.clear();
    for (const { id, isUp, state, durable } of view.nodes)
      local.add(JSON.stringify([id, isUp, state.at, state.stepsLeft, durable]));
    return true;
  };
  const report = explore(
    { ...simulation, always: { local: always }, finally: { ends: (view) => ends.add(show(view)).size > 0 } },
    { reduction, maxStates: STATES_MAX + 1 },
  );
  return { report, local, ends };
}

describe(`${CORES} generated cores`, () => {
  it('have the same states as in a naive search, and reduction keeps all node states and terminal states', {
    tags: 'full',
  }, () => {
    let [compared, reduced] = [0, 0];
    for (let seed = 0; seed < CORES; seed++) {
      const simulation = generate(seed);
      const full = seen(simulation, false);
      const { states, verdict } = full.report;
      if (verdict === 'not exhaustive') continue;
      expect(verdict).toBe('holds');
      expect(states, simulation.name).toBe(exploreNaively(simulation).states);
      compared++;
      const part = seen(simulation, true);
      expect(part.local, simulation.name).toEqual(full.local);
      expect(part.ends, simulation.name).toEqual(full.ends);
      if (part.report.states < states) reduced++;
    }
    expect(compared).toBeGreaterThan(CORES / 2);
    expect(reduced).toBeGreaterThan(CORES / 5);
  });
});
