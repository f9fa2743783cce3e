/** A model that consists of independent episodes in one process. Each creates a component, and uses it at random. */
import type { System } from '@troupe/actors';
import { createSystem } from '@troupe/threads';
import { type Application, codeOf, type Model, type Run } from './model/run.ts';
import { type ModelSimulation, modelSimulation } from './model/simulation.ts';

type Episode = (run: Run, system: System) => unknown;
/** The kinds of episodes, and how many of each a seed runs. */
type Episodes = Readonly<Record<string, readonly [count: number, episode: Episode]>>;

class EpisodeModel implements Model {
  readonly processes = ['a'];
  readonly steps: number;
  /** The warnings and errors that the episode has yet to claim with `takeLogs`. */
  logs: string[] = [];
  readonly #run: Run;
  readonly #deck: (readonly [string, Episode])[];

  constructor(run: Run, episodes: Episodes) {
    this.#run = run;
    this.#deck = Object.entries(episodes).flatMap(([name, [count, episode]]) => Array(count).fill([name, episode]));
    this.steps = this.#deck.length;
  }

  expectsLog(text: string): boolean {
    this.logs.push(text);
    return true;
  }

  async start(): Promise<Application> {
    return { system: await createSystem({ nodes: 'inline' }) };
  }

  async step(): Promise<void> {
    const [name, episode] = this.#run.deal('episode', this.#deck);
    await this.#run.call(name, async ({ system }) => await episode(this.#run, system));
    await this.finish();
  }

  async finish(): Promise<void> {
    this.#run.expect(
      'the unexpected warnings and errors',
      this.logs.flatMap((text) => text.match(/.{1,60}/g)),
      [],
    );
  }
}

export const episodeSimulation = (name: string, episodes: Episodes): ModelSimulation =>
  modelSimulation(name, (run) => new EpisodeModel(run, episodes), Object.keys(episodes));

/** Marks the matching warnings and errors as expected, and returns their number. */
export function takeLogs(run: Run, pattern: RegExp): number {
  const model = run.model as EpisodeModel;
  const { length } = model.logs;
  model.logs = model.logs.filter((text) => !pattern.test(text));
  return length - model.logs.length;
}

/** Returns the result of `code`, or the code of its error. */
export function attempt<T>(code: () => T): T | string {
  try {
    return code();
  } catch (error) {
    return codeOf(error);
  }
}
