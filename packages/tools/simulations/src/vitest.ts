/** Runs simulations as Vitest tests. */
import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { SANDBOX_DEFAULTS, simulate, type Tally } from '@troupe/sim';
import { type Asked, inSandbox, type Watch } from './in-sandbox.ts';
import { definitionErrorText, reportText } from './sim-text.ts';

// Vitest is optional. If it is missing, only `simTest` throws.
const vitest = await import('vitest').catch((error: Error) => error);

/** Options of `simTest` and `runSeeds`. */
export interface SimTestOptions extends Partial<Watch> {
  /** The number of seeds to run. */
  readonly seeds: number;
  /** While a `sometimes` condition has not been reached, further seeds run, up to this number in total. */
  readonly maxSeeds?: number;
  /**
   * The first seed.
   *
   * @default 0
   */
  readonly from?: number;
  /** The id of a bug to inject, from the module's `bugs` export. */
  readonly bug?: string;
  /** The number of worker threads. By default, one per CPU core. */
  readonly workers?: number;
  /**
   * The test's timeout in milliseconds. `runSeeds` ignores it.
   *
   * @default 120000
   */
  readonly timeout?: number;
}

const TIMEOUT_MILLISECONDS = 120_000;

/**
 * Registers a Vitest test that runs a simulation in worker threads. If a property is violated, the test fails with the
 * output of `troupe sim`: the seed, the violation, a diagram of the shrunk schedule and a replay command. It also fails
 * if a `sometimes` condition is never reached.
 *
 * @param simulation The URL or path of a module whose default export is a simulation, or the name of a built-in one.
 * @example
 * ```ts
 * import { simTest } from 'troupe/vitest';
 *
 * simTest('the lock is exclusive', { seeds: 100 }, new URL('./lock-simulation.ts', import.meta.url));
 * ```
 */
export function simTest(name: string, options: SimTestOptions, simulation: URL | string): void {
  if (vitest instanceof Error) throw vitest;
  vitest.test(name, { timeout: options.timeout ?? TIMEOUT_MILLISECONDS }, () => runSeeds(options, simulation));
}

/** Runs the same check as `simTest`, for other test runners. Rejects with the report if the check fails. */
export async function runSeeds(options: SimTestOptions, simulation: URL | string): Promise<void> {
  const { seeds, maxSeeds, from = 0, bug, workers, timeout: _ofTheTest, ...watch } = options;
  const asked: Asked = { strategy: 'mixed', ...SANDBOX_DEFAULTS, ...watch, simulation: pathOf(simulation), bug };
  const running = simulate({
    ...inSandbox(asked),
    from,
    seeds,
    maxSeeds,
    ...(workers === undefined ? {} : { workers }),
  });
  const report = await running.catch((error: unknown) => {
    if (!isTroupeError(error, 'TROUPE_SIM_DEFINITION')) throw error;
    throw new TroupeError(error.code, definitionErrorText(asked, error), { data: error.data });
  });
  if (report.found === undefined && report.inconclusive !== 'failure' && !neverReachesSome(report.tally)) return;
  throw new Error(`Expected ${seeds} seeds of ${report.name} to hold, got:\n${reportText(asked, report)}`);
}

const neverReachesSome = ({ sometimes }: Tally): boolean => Object.values(sometimes).includes(0);

/** Converts a file URL to a relative path, for the replay command. */
function pathOf(simulation: URL | string): string {
  const isUrl = simulation instanceof URL || simulation.startsWith('file:');
  return isUrl ? relative(process.cwd(), fileURLToPath(simulation)) : simulation;
}
