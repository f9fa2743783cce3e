/** Checks that changes which break no promise fail no seed. They all apply at once, so each seed runs only once. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT } from '../workspace.ts';
import { seedsFor } from './gaps.ts';
import { locate, type Mutation } from './mutations.ts';
import type { Failure, Seed } from './search.ts';
import { Simulator } from './simulator.ts';

/** Returns the changed sources, by URL. */
export function applyAll(changes: readonly Mutation[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const change of changes) {
    const url = pathToFileURL(join(ROOT, change.file));
    const source = sources.get(url.href) ?? readFileSync(url, 'utf8');
    const start = locate(source, change);
    sources.set(url.href, source.slice(0, start) + change.new + source.slice(start + change.old.length));
  }
  return sources;
}

export async function findAlarms(
  changes: readonly Mutation[],
  workers: number,
  onSeed: (seed: Seed, alarms: number) => void,
): Promise<Failure[]> {
  const sources = applyAll(changes);
  const alarms: Failure[] = [];
  const seeds = seedsFor(changes).values();
  async function work(): Promise<void> {
    const simulator = new Simulator({ sources, loadsWith: [] });
    for (const seed of seeds) {
      const { failure } = await simulator.run({ ...seed, active: [] });
      if (failure !== undefined) alarms.push({ ...seed, failure });
      onSeed(seed, alarms.length);
    }
    await simulator.stop();
  }
  await Promise.all(Array.from({ length: workers }, work));
  return alarms;
}
