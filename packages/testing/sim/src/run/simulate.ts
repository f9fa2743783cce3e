/**
 * Runs many seeds in parallel on worker threads until one fails, then shrinks the failure. The lowest failing seed is
 * reported, so the result does not depend on thread timing.
 */
import { availableParallelism } from 'node:os';
import { assertOption } from '@troupe/protocol';
import * as Comlink from 'comlink';
import { SEEDS_MAX } from '../choices/random-chooser.ts';
import type { Schedule } from '../choices/schedule.ts';
import { rethrowDefinitionError } from '../definition.ts';
import { simError } from '../errors.ts';
import { outcomeWithoutEvents, type RunOutcome } from '../outcome.ts';
import type { TracedEvent } from '../trace.ts';
import { fatalViolation, loadFailure } from './fatal-violation.ts';
import { Fatal, Sandbox } from './sandbox.ts';
import type { SandboxOptions } from './sandbox-options.ts';
import { addTally, emptyTally, type Found, nothingSucceeded, type Tally } from './seeds.ts';
import type { OnShrink, ShrunkRun, SimulationWorker } from './worker.ts';

/** The maximum value of `SimulateOptions.workers`. */
export const WORKERS_MAX = 256;
/** The maximum seeds per batch: large enough to amortize messaging, small enough for workers to finish together. */
const BATCH_MAX = 20;
/** Further seeds are added in steps of `seeds` divided by this number, so the total does not depend on the workers. */
const EXTENSION_PARTS = 8;

/** Options for `simulate`. */
export interface SimulateOptions extends SandboxOptions {
  /** The first seed. */
  readonly from: number;
  /** The number of consecutive seeds to run. */
  readonly seeds: number;
  /**
   * While a `sometimes` condition has not been reached, further seeds run, up to this number in total.
   *
   * @default seeds
   */
  readonly maxSeeds?: number | undefined;
  /**
   * The number of worker threads.
   *
   * @default one per CPU core
   */
  readonly workers?: number;
  /** Called after each batch of seeds with the totals and the lowest failing seed so far. */
  readonly onProgress?: (tally: Readonly<Tally>, found: Found | undefined) => void;
  /** Called a few times per second during shrinking with the number of runs so far and the events remaining. */
  readonly onShrink?: OnShrink;
  /** Stops the simulation early. The report covers the seeds run until then. */
  readonly signal?: AbortSignal;
}

/** The result of `simulate`. */
export interface SimulateReport {
  /** The name of the simulation. */
  readonly name: string;
  /** Totals over all seeds that ran. */
  readonly tally: Tally;
  /** The lowest failing seed and its failure, or `undefined` if all seeds passed. */
  readonly found: Found | undefined;
  /**
   * The shrunk failure. It is `undefined` if no seed failed, if `signal` aborted shrinking, or if the failure cannot be
   * shrunk (a hang, a memory error, a thread exit or nondeterminism).
   */
  readonly shrunk: ShrunkRun | undefined;
  /** Whether `signal` aborted the simulation. */
  readonly isCut: boolean;
  /** Set if clients ran and none of their operations succeeded. It is a failure in a simulation of processes. */
  readonly inconclusive?: 'warning' | 'failure';
}

type Ran = Awaited<ReturnType<SimulationWorker['run']>>;

/**
 * Runs a simulation with a range of seeds on worker threads, stops at the first failing seed, and shrinks its failure.
 * A property violation is returned in the report, not thrown.
 *
 * @throws TROUPE_SIM_DEFINITION if the simulation does not load or its definition is invalid. If a run detected the
 * mistake, `data.seed` is its seed.
 * @throws TROUPE_CORE_OPTIONS if `from`, `seeds` or `workers` is out of range.
 * @example
 * ```ts
 * // loader.js exports `load(argument)`, which resolves to `coreRunnable(simulation)`.
 * const loader = new URL('./loader.js', import.meta.url).href;
 * const options = { ...SANDBOX_DEFAULTS, loader, argument: undefined, strategy: 'mixed' } as const;
 * const { found } = await simulate({ ...options, from: 0, seeds: 1_000 });
 * if (found !== undefined) console.log(found.seed, found.violation.message);
 * ```
 */
export async function simulate(options: SimulateOptions): Promise<SimulateReport> {
  checkOptions(options);
  const { from: first, seeds, maxSeeds = seeds, onProgress, signal } = options;
  const workers = Math.min(options.workers ?? availableParallelism(), seeds);
  const batch = Math.min(BATCH_MAX, Math.ceil(seeds / workers));
  await using pool = new AsyncDisposableStack();
  const sandboxes = Array.from({ length: workers }, () => pool.use(new Sandbox(options)));
  const about = await (sandboxes[0] as Sandbox).call((worker) => worker.about());
  if ('failure' in about) throw loadFailure(about.failure);
  let end = first + seeds;
  const tally = emptyTally(about);
  let next = first;
  let found: Found | undefined;
  const cut = aborted(signal);
  const work = async (_sandbox: Sandbox, index: number): Promise<void> => {
    // An abort discards the running batch, so batches start small. Otherwise slow seeds might never be counted.
    let size = signal === undefined ? batch : 1;
    while (next < (found?.seed ?? end) && signal?.aborted !== true) {
      const from = next;
      next = Math.min(end, from + size);
      size = Math.min(batch, 2 * size);
      const to = next;
      const running = (sandboxes[index] as Sandbox)
        .call((worker) => worker.run(from, to))
        .catch(async (error: unknown) => {
          // The whole simulation was aborted, so there is nothing to diagnose.
          if (signal?.aborted === true || pool.disposed) throw error;
          await using careful = pool.use(new Sandbox(options, true));
          const diagnosed = await diagnose(error, from, to, options, careful);
          // The search may have ended during the diagnosis. Nothing would then terminate a new worker.
          if (!pool.disposed) sandboxes[index] = pool.use(new Sandbox(options));
          return diagnosed;
        });
      const ran = await Promise.race([running, cut]);
      if (ran === undefined) return;
      addTally(tally, ran.tally);
      if (ran.found !== undefined && ran.found.seed < (found?.seed ?? end)) found = ran.found;
      onProgress?.(tally, found);
    }
  };
  await Promise.all(sandboxes.map(work));
  const needsMore = (): boolean =>
    found === undefined && signal?.aborted !== true && Object.values(tally.sometimes).includes(0);
  while (end < first + maxSeeds && needsMore()) {
    end = Math.min(first + maxSeeds, end + Math.ceil(seeds / EXTENSION_PARTS));
    await Promise.all(sandboxes.map(work));
  }
  const result = found as Found | undefined;
  rethrowDefinitionError(result?.violation, result?.seed);
  const shown = await shrinkFound(result, options, cut);
  const report = { name: about.name, tally, ...shown, isCut: signal?.aborted === true };
  if (result !== undefined || !nothingSucceeded(tally)) return report;
  return { ...report, inconclusive: about.requiresSuccess ? 'failure' : 'warning' };
}

/** Resolves when the signal aborts. Never settles without a signal. */
function aborted(signal: AbortSignal | undefined): Promise<undefined> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) resolve(undefined);
    else signal?.addEventListener('abort', () => resolve(undefined), { once: true });
  });
}

/**
 * Replays a schedule or a seed in a monitored worker thread, and returns the outcome and the trace.
 *
 * @throws TROUPE_SIM_DEFINITION if the simulation does not load or its definition is invalid.
 * @throws TROUPE_SIM_SCHEDULE if the schedule belongs to another simulation, or if it passes without its own setup.
 */
export async function replayInSandbox(
  options: SandboxOptions,
  schedule: Schedule | number,
): Promise<{ readonly outcome: RunOutcome; readonly trace: readonly TracedEvent[] }> {
  await using sandbox = new Sandbox(options, true);
  const about = await sandbox.call((worker) => worker.about());
  if ('failure' in about) throw loadFailure(about.failure);
  if (typeof schedule !== 'number' && about.name !== schedule.simulation)
    throw simError(
      'TROUPE_SIM_SCHEDULE',
      `Cannot replay the schedule in simulation ${about.name}: it was recorded for ${schedule.simulation}.`,
    );
  try {
    const { unused, ...replayed } = await sandbox.call((worker) =>
      worker.replay(typeof schedule === 'number' ? schedule : schedule.spans),
    );
    rethrowDefinitionError(replayed.outcome.violation);
    if (replayed.outcome.violation === undefined && unused.length > 0)
      throw simError(
        'TROUPE_SIM_SCHEDULE',
        `Cannot replay the schedule: the setup of ${about.name} no longer offers its choice of '${[...new Set(unused)].join("', '")}'. The run that passed is therefore another one. Record the schedule again.`,
      );
    return replayed;
  } catch (error) {
    if (!(error instanceof Fatal)) throw error;
    const violation = fatalViolation(error, error.label, options);
    return { outcome: outcomeWithoutEvents(violation), trace: [] };
  }
}

function checkOptions({ from, seeds, maxSeeds = seeds, workers }: SimulateOptions): void {
  assertOption(Number.isSafeInteger(from) && from >= 0, 'from to be a non-negative integer', from);
  const isSeeds = Number.isSafeInteger(seeds) && seeds >= 1 && from + seeds <= SEEDS_MAX;
  assertOption(isSeeds, `seeds to be a positive integer, with from + seeds at most ${SEEDS_MAX}`, seeds);
  const isMax = Number.isSafeInteger(maxSeeds) && maxSeeds >= seeds && from + maxSeeds <= SEEDS_MAX;
  assertOption(isMax, `maxSeeds to be an integer from ${seeds} to ${SEEDS_MAX - from}`, maxSeeds);
  if (workers === undefined) return;
  const isWorkers = Number.isSafeInteger(workers) && workers >= 1 && workers <= WORKERS_MAX;
  assertOption(isWorkers, `workers to be an integer from 1 to ${WORKERS_MAX}`, workers);
}

async function shrinkFound(
  found: Found | undefined,
  options: SimulateOptions,
  cut: Promise<undefined>,
): Promise<Pick<SimulateReport, 'found' | 'shrunk'>> {
  if (options.signal?.aborted === true || found === undefined || UNREPEATABLE.has(found.violation.property))
    return { found, shrunk: undefined };
  const { onShrink = () => {} } = options;
  await using sandbox = new Sandbox(options);
  try {
    const shrunk = await Promise.race([
      sandbox.call((worker) => worker.shrink(found.seed, Comlink.proxy(onShrink))),
      cut,
    ]);
    // Aborted during shrinking: report the original failure.
    if (shrunk === undefined) return { found, shrunk };
    if ('unlike' in shrunk) return { found: { seed: found.seed, violation: shrunk.unlike }, shrunk: undefined };
    return { found, shrunk };
  } catch (error) {
    // A modified schedule hung or killed the worker: report the original failure.
    if (error instanceof Fatal) return { found, shrunk: undefined };
    throw error;
  }
}

/**
 * Reruns a batch that killed its worker, one seed at a time, to find the seed and event. The batch passes if none
 * fails.
 */
async function diagnose(
  error: unknown,
  from: number,
  to: number,
  options: SandboxOptions,
  careful: Sandbox,
): Promise<Ran> {
  if (!(error instanceof Fatal)) throw error;
  let tally: Tally | undefined;
  for (let seed = from; seed < to; seed++) {
    const ran = await careful
      .call((worker) => worker.run(seed, seed + 1))
      .catch((again: unknown) => {
        if (again instanceof Fatal) return again;
        throw again;
      });
    if (ran instanceof Fatal) {
      const violation = fatalViolation(ran, ran.label === '' ? 'the setup of the run' : ran.label, options);
      return { tally: tally ?? emptyTally({ sometimes: [] }), found: { seed, violation } };
    }
    if (tally === undefined) tally = ran.tally;
    else addTally(tally, ran.tally);
    if (ran.found !== undefined) return { tally, found: ran.found };
  }
  return { tally: tally as Tally, found: undefined };
}

/** Failures that kill the thread or do not reproduce cannot be shrunk. */
const UNREPEATABLE: ReadonlySet<string> = new Set([
  'TROUPE_SIM_ENDLESS',
  'TROUPE_SIM_MEMORY',
  'TROUPE_SIM_ENDED',
  'TROUPE_SIM_NONDETERMINISTIC',
]);
