/** Runs the explorer in a monitored worker thread, which is terminated if a step hangs or uses too much memory. */
import * as Comlink from 'comlink';
import type { ActorExplorationReport } from '../actors/explore-actors.ts';
import { simError } from '../errors.ts';
import type { ExplorationReport } from '../explore/report.ts';
import { fatalViolation, loadFailure } from './fatal-violation.ts';
import type { ExploreBounds, ExploreWatch } from './runnable.ts';
import { Fatal, Sandbox } from './sandbox.ts';
import type { SandboxOptions } from './sandbox-options.ts';

/**
 * The default limits for `exploreInSandbox`. They are higher than `SANDBOX_DEFAULTS` because a search keeps all visited
 * states and analyzes them at the end.
 */
export const EXPLORE_SANDBOX_DEFAULTS = { stallMilliseconds: 30_000, heapMegabytes: 4_096 } as const;

/** Options of `exploreInSandbox`. */
export interface ExploreInSandboxOptions {
  /** Called periodically with the progress of the search. */
  readonly onProgress?: ExploreWatch['onProgress'];
  /** Stops the search early. The report covers what was explored until then. */
  readonly signal?: AbortSignal;
}

/**
 * Explores a simulation's state space in a monitored worker thread.
 *
 * @param sandboxed How to load the simulation, and the worker's time and memory limits.
 * @param bounds Limits and options for the search.
 * @throws TROUPE_SIM_DEFINITION if the simulation does not load, its definition or options are invalid, or a property
 * throws.
 * @throws TROUPE_SIM_NONDETERMINISTIC if repeating a step gives a different result.
 * @throws TROUPE_SIM_ENDLESS, TROUPE_SIM_MEMORY or TROUPE_SIM_ENDED if a step hangs, uses too much memory or exits the
 * thread. The message names the step.
 */
export async function exploreInSandbox(
  sandboxed: SandboxOptions,
  bounds: ExploreBounds,
  { onProgress = () => {}, signal }: ExploreInSandboxOptions = {},
): Promise<ExplorationReport | ActorExplorationReport> {
  await using sandbox = new Sandbox(sandboxed);
  if (signal?.aborted === true) sandbox.cut();
  else signal?.addEventListener('abort', () => sandbox.cut(), { once: true });
  try {
    const report = await sandbox.call((worker) => worker.explore(bounds, Comlink.proxy(onProgress)));
    if ('failure' in report) throw loadFailure(report.failure);
    return report;
  } catch (error) {
    if (!(error instanceof Fatal)) throw error;
    const { property, message } = fatalViolation(error, error.label, sandboxed);
    throw simError(property, message);
  }
}
