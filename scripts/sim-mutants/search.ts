/**
 * Runs CI's seeds on all mutants of a sample. Each seed first runs unchanged, which shows the mutants that it can
 * affect. Only those run, and mutants that have not changed the course of their last run share one. A mutant is caught
 * only if a seed fails with it alone, and passes without it.
 *
 * Random mutants that keep changing the events without a failure also share a run. That can miss a catch, but cannot
 * invent one, so the count of a sample is a lower bound.
 */
import { seedsOf } from '../ci/simulations.ts';
import { instrumentFiles } from './instrument.ts';
import type { Mutation } from './mutations.ts';
import { Simulator } from './simulator.ts';
import { simulationsOf } from './targets.ts';
import type { Reply, Request } from './worker.ts';

export interface Mutant extends Mutation {
  /** The numbers of seeds that executed its code, in which it changed a value, and in which it changed the events. */
  readonly seeds: { reached: number; changed: number; diverged: number };
  caught?: Failure;
}

export interface Failure extends Seed {
  readonly failure: string;
}

export type Seed = Omit<Request, 'active'>;

/** Plain data, from which an interrupted search resumes. */
export interface Progress {
  readonly mutants: readonly Mutant[];
  /** The finished seeds of each simulation, and the `sometimes` conditions that none of them has reached. */
  readonly simulations: Record<string, { readonly seeds: number[] }>;
  /** The seeds that fail without a mutation. */
  readonly broken: Failure[];
}

export const begin = (mutations: readonly Mutation[]): Progress => ({
  mutants: mutations.map((mutation) => ({ ...mutation, seeds: { reached: 0, changed: 0, diverged: 0 } })),
  simulations: {},
  broken: [],
});

/** A mutant shares its runs after it has changed the events of this many seeds of a simulation. */
const SOLO_RUNS = 3;

export class Search {
  readonly #progress: Progress;
  readonly #sources: ReadonlyMap<string, string>;
  /** The mutants that did not change the events of their last run. */
  readonly #quiet = new Set<number>();
  /** By simulation and mutant, the harmless changes of the events since a shared run last failed. */
  readonly #divergences = new Map<string, number>();
  readonly #isExact: boolean;
  /** A mutant that acts while modules load needs a thread of its own. */
  readonly #ownThreads = new Map<number, Simulator>();

  /** @param isExact Whether every mutant that changes the events runs alone. */
  constructor(progress: Progress, isExact: boolean) {
    this.#isExact = isExact;
    this.#progress = progress;
    this.#sources = instrumentFiles(progress.mutants);
  }

  async run(workers: number, onSeed: (seed: Seed) => void): Promise<void> {
    const seeds = this.#seeds();
    const work = async (): Promise<void> => {
      const simulator = new Simulator({ sources: this.#sources, loadsWith: [] });
      for (let next = seeds.next(); next.done !== true; next = seeds.next()) {
        await this.#runSeed(simulator, next.value);
        onSeed(next.value);
      }
      await simulator.stop();
    };
    await Promise.all(Array.from({ length: workers }, work));
    await Promise.all(this.#ownThreads.values().map((simulator) => simulator.stop()));
  }

  /**
   * The models come first, because they catch the most. Otherwise the simulations advance at the same relative pace, so
   * that those with many cheap seeds catch a mutant first.
   */
  *#seeds(): Generator<Seed> {
    const { mutants, simulations } = this.#progress;
    const names = mutants.flatMap(({ file, searches }) => (searches ? Object.keys(searches) : simulationsOf(file)));
    const turns = [...new Set(names)].flatMap((simulation) => {
      const { from, count } = seedsOf(simulation);
      const length = Math.max(count, ...mutants.map(({ searches }) => searches?.[simulation] ?? 0));
      const delay = /^(model|dht|entity):/.test(simulation) ? 0 : 1;
      return Array.from({ length }, (_, index) => ({
        simulation,
        seed: from + index,
        share: delay + (index + 1) / count,
      }));
    });
    for (const { simulation, seed } of turns.sort((a, b) => a.share - b.share)) {
      const { seeds } = (simulations[simulation] ??= { seeds: [] });
      if (!seeds.includes(seed) && this.#survivorsFor({ simulation, seed }).length > 0) yield { simulation, seed };
    }
  }

  #survivorsFor({ simulation, seed }: Seed): number[] {
    const { from, count } = seedsOf(simulation);
    return this.#progress.mutants.flatMap(({ file, searches, caught }, index) => {
      const limit = searches ? (searches[simulation] ?? 0) : simulationsOf(file).includes(simulation) ? count : 0;
      return caught === undefined && seed - from < limit ? [index] : [];
    });
  }

  #mutant(index: number): Mutant {
    return this.#progress.mutants[index] as Mutant;
  }

  async #runSeed(simulator: Simulator, seed: Seed): Promise<void> {
    let baseline = await simulator.run({ ...seed, active: [] });
    if (baseline.failure !== undefined) {
      // An earlier mutant may have damaged the state of a module.
      await simulator.stop();
      baseline = await simulator.run({ ...seed, active: [] });
    }
    if (baseline.failure === undefined) await this.#runMutants(simulator, seed, baseline);
    else this.#progress.broken.push({ ...seed, failure: baseline.failure });
    const done = this.#progress.simulations[seed.simulation] as Progress['simulations'][string];
    done.seeds.push(seed.seed);
  }

  async #runMutants(simulator: Simulator, seed: Seed, baseline: Reply): Promise<void> {
    const together: number[] = [];
    const diverging: number[] = [];
    for (const index of this.#survivorsFor(seed)) {
      const { seeds } = this.#mutant(index);
      const actsOnLoad = baseline.changedOnLoad.includes(index);
      if (actsOnLoad || baseline.reached.includes(index)) seeds.reached++;
      if (!actsOnLoad && !baseline.changed.includes(index)) continue;
      seeds.changed++;
      if (actsOnLoad) await this.#runInOwnThread(seed, baseline, index);
      else if ((this.#divergences.get(`${seed.simulation} ${index}`) ?? 0) >= SOLO_RUNS) diverging.push(index);
      else if (this.#quiet.has(index)) together.push(index);
      else await this.#runTogether(simulator, seed, baseline, [index]);
    }
    if (together.length > 0) await this.#runTogether(simulator, seed, baseline, together);
    if (diverging.length > 1 && (await simulator.run({ ...seed, active: diverging })).failure === undefined) return;
    for (const index of diverging) {
      if (diverging.length > 1) this.#divergences.delete(`${seed.simulation} ${index}`);
      await this.#runTogether(simulator, seed, baseline, [index]);
    }
  }

  /** Bisects the mutants if they change the run. */
  async #runTogether(simulator: Simulator, seed: Seed, baseline: Reply, active: readonly number[]): Promise<void> {
    let reply = await simulator.run({ ...seed, active });
    if (active.length > 1) {
      if (reply.failure === undefined && reply.hash === baseline.hash) return;
      const half = active.length >> 1;
      for (const part of [active.slice(0, half), active.slice(half)])
        await this.#runTogether(simulator, seed, baseline, part);
      return;
    }
    if (reply.failure !== undefined && (await simulator.run({ ...seed, active: [] })).hash !== baseline.hash) {
      await simulator.stop();
      reply = await simulator.run({ ...seed, active });
      await simulator.stop();
    }
    this.#record(active[0] as number, seed, baseline, reply);
  }

  async #runInOwnThread(seed: Seed, baseline: Reply, index: number): Promise<void> {
    // Taken out of the map while it runs, so that two workers do not share it.
    const simulator = this.#ownThreads.get(index) ?? new Simulator({ sources: this.#sources, loadsWith: [index] });
    this.#ownThreads.delete(index);
    const reply = await simulator.run({ ...seed, active: [index] });
    this.#record(index, seed, baseline, reply);
    if (reply.failure !== undefined || this.#ownThreads.has(index)) await simulator.stop();
    else this.#ownThreads.set(index, simulator);
  }

  #record(index: number, seed: Seed, baseline: Reply, { hash, failure }: Reply): void {
    const mutant = this.#mutant(index);
    if (failure !== undefined) mutant.caught ??= { ...seed, failure: failure.split('\n')[0] as string };
    if (hash === baseline.hash) this.#quiet.add(index);
    else {
      this.#quiet.delete(index);
      mutant.seeds.diverged++;
      const key = `${seed.simulation} ${index}`;
      if (!this.#isExact) this.#divergences.set(key, (this.#divergences.get(key) ?? 0) + 1);
    }
  }
}
