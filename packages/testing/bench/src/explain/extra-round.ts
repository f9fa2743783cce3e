/** Runs the extra round of `--explain`, with an observer on every node. */

import { dirname, isAbsolute, relative } from 'node:path';
import type { Counters, System } from '@troupe/actors';
import type { Measurement } from '../result.ts';
import { bottlenecksOf } from './bottlenecks.ts';
import { type Explanation, figuresOf, poolFigures } from './explanation.ts';
import { Agent } from './node-observer.ts';

/** The most handlers and actors that a result lists. */
const LISTED_MAX = 10;

export interface ExtraRound {
  readonly system: System;
  /** The directory of the benchmark's storage. The name of a store begins with its last part. */
  readonly directory: string | undefined;
  /** How long a node may take to answer. @units milliseconds */
  readonly timeout: number;
  applyLoad(): Promise<Measurement>;
}

/** Resolves with undefined if the round had no operation. Rejects if the load does. */
export async function explain(round: ExtraRound): Promise<Explanation | undefined> {
  const { system, directory, timeout } = round;
  const counters = (): Counters => system.counters().get(system.kernel.name) as Counters;
  const nodes = system.nodes.filter((node) => system.counters().has(node));
  // The benchmark may kill nodes. A temporary agent does not count against its restart limit.
  const spawning = nodes.map((node) => system.spawn(Agent, undefined, { node, restart: 'temporary' }));
  await Promise.allSettled(spawning);
  await Promise.allSettled(spawning.map(async (agent) => (await agent).ask.start(undefined, { timeout })));
  const before = counters();
  const { seconds, operationsPerSecond, latencyP50Microseconds } = await round.applyLoad();
  const pool = poolFigures(before, counters(), seconds);
  const answers = await Promise.allSettled(
    spawning.map(async (spawned) => {
      await using agent = await spawned;
      return await agent.ask.finish(undefined, { timeout });
    }),
  );
  if (operationsPerSecond === null || latencyP50Microseconds === null) return undefined;
  const readings = answers.flatMap((answer) => (answer.status === 'fulfilled' && answer.value) || []);
  const breakdown = {
    seconds,
    operationsPerSecond,
    latencyP50Microseconds,
    ...figuresOf(readings, (path) => storeName(directory, path)),
    missingNodes: nodes.filter((node) => !readings.some((reading) => reading.node === node)),
    pool,
  };
  return {
    bottlenecks: bottlenecksOf(breakdown),
    ...breakdown,
    handlers: breakdown.handlers.slice(0, LISTED_MAX),
    actors: breakdown.actors.slice(0, LISTED_MAX),
  };
}

function storeName(directory: string | undefined, path: string): string {
  const name = directory === undefined ? '' : relative(dirname(directory), path);
  return name === '' || name.startsWith('..') || isAbsolute(name) ? path : name;
}
