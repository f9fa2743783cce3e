/**
 * Runs the service kit without a protocol above it. A seed is a series of independent episodes. The processes of an
 * episode are light hosts inside one simulated process, so that a seed can afford hundreds of starts and crashes.
 */
import { pickThresholds } from '@troupe/protocol/internal';
import { createSystem } from '@troupe/threads';
import type { Application, Run } from '../model/run.ts';
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { Site } from './site.ts';

export type Episode = (site: Site) => Promise<void>;

/** @param episodes each kind of episode, and how often a seed runs it */
export function kitSimulation(
  name: string,
  episodes: Readonly<Record<string, readonly [episode: Episode, count: number]>>,
): ModelSimulation {
  const deck = Object.entries(episodes).flatMap(([label, [episode, count]]) =>
    Array.from({ length: count }, () => ({ label, episode })),
  );
  const step = async (run: Run): Promise<void> => {
    const { label, episode } = run.deal('episode', deck);
    await run.call<Application>(label, async ({ system }) => {
      const site = new Site(run, system);
      pickThresholds((threshold) => site.thresholds[threshold.split('.').at(-1) as keyof Site['thresholds']]);
      await episode(site);
      await Promise.all([...site.processes].map((process) => process.kill()));
    });
  };
  return modelSimulation(
    name,
    (run) => ({
      steps: deck.length,
      processes: ['a'],
      expectsLog: () => false,
      start: async () => ({ system: await createSystem({ nodes: 'inline' }) }),
      step: () => step(run),
      finish: async () => {},
    }),
    Object.keys(episodes),
  );
}
