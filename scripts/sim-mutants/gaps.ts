/**
 * Finds the mutations that no seed reaches, or that change no value. Their number limits what any property can catch.
 * Each seed runs only once, so this can cover every mutation.
 *
 * @paper Howden: Weak mutation testing and completeness of test sets (IEEE TSE 1982)
 */
import { seedsOf } from '../ci/simulations.ts';
import { instrumentFiles } from './instrument.ts';
import type { Mutation } from './mutations.ts';
import type { Failure, Seed } from './search.ts';
import { Simulator } from './simulator.ts';
import { simulationsOf } from './targets.ts';

export interface Gap extends Mutation {
  readonly isReached: boolean;
}

export function seedsFor(mutations: readonly Mutation[]): Seed[] {
  const counts = new Map(
    mutations.flatMap(({ file, searches }) =>
      searches ? Object.entries(searches) : simulationsOf(file).map((name) => [name, seedsOf(name).count] as const),
    ),
  );
  return [...counts].flatMap(([simulation, length]) =>
    Array.from({ length }, (_, index) => ({ simulation, seed: seedsOf(simulation).from + index })),
  );
}

export async function findGaps(
  mutations: readonly Mutation[],
  workers: number,
  onSeed: (seed: Seed, gaps: number) => void,
): Promise<{ gaps: Gap[]; broken: Failure[] }> {
  const sources = instrumentFiles(mutations, { comparesConditions: true });
  const [reached, changed] = [new Set<number>(), new Set<number>()];
  const broken: Failure[] = [];
  const seeds = seedsFor(mutations).values();
  async function work(): Promise<void> {
    const simulator = new Simulator({ sources, loadsWith: [] });
    for (const seed of seeds) {
      const reply = await simulator.run({ ...seed, active: [] });
      if (reply.failure !== undefined) broken.push({ ...seed, failure: reply.failure });
      for (const index of reply.reached) reached.add(index);
      for (const index of [...reply.changed, ...reply.changedOnLoad]) changed.add(index);
      onSeed(seed, mutations.length - changed.size);
    }
    await simulator.stop();
  }
  await Promise.all(Array.from({ length: workers }, work));
  const gaps = mutations.flatMap((each, index) =>
    changed.has(index) ? [] : { ...each, isReached: reached.has(index) },
  );
  return { gaps, broken };
}

/** Lists the gaps by file, beginning with the file that has the most. */
export function describeGaps(gaps: readonly Gap[]): string {
  const brief = (text: string): string => text.replace(/\s+/g, ' ').slice(0, 70);
  return [...Map.groupBy(gaps, ({ file }) => file)]
    .sort(([, a], [, b]) => b.length - a.length)
    .flatMap(([file, own]) => {
      const unreached = new Set(own.filter(({ isReached }) => !isReached).map(({ line }) => line));
      return [
        `${file}: ${own.length}`,
        ...(unreached.size > 0 ? [`  not reached: ${[...unreached].join(' ')}`] : []),
        ...own
          .filter(({ isReached }) => isReached)
          .map((gap) => `  ${gap.line}: ${brief(gap.old)} → ${brief(gap.new)}`),
      ];
    })
    .join('\n');
}
