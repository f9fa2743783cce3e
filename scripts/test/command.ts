/** Translates the arguments of the test commands into runs of Vitest. */
import { parseCLI } from 'vitest/node';
import { planRuns } from '../verify/test-layout.ts';
import type { PackageFolders, SourceFile } from '../workspace.ts';
import { type Tier, tierOf } from './tiers.ts';

export interface TestCommand {
  /** The tier to run, if no filter selects the tests. */
  readonly tier: Tier | undefined;
  /** The arguments of each run. */
  readonly runs: readonly (readonly string[])[];
}

/**
 * A filter or a name pattern selects from both the quick and the integration tests. A filter that names a long or a
 * toolchain file gets that file's configuration.
 *
 * @param given Vitest's arguments, and optionally `--integration` or `--long`
 * @param shared the sources of the shared suites
 */
export function planCommand(
  given: readonly string[],
  packages: PackageFolders,
  shared: readonly SourceFile[],
): TestCommand {
  const tier = (['integration', 'long'] as const).find((name) => given.includes(`--${name}`)) ?? 'quick';
  const args = given.filter((argument) => argument !== `--${tier}`);
  // The parser would print the help too.
  if (args.includes('--help') || args.includes('-h')) return { tier, runs: [args] };
  const { filter, options } = parseCLI(['vitest', 'run', ...args]);
  const configOf = (name: Tier): string[] =>
    options.config === undefined && (name === 'long' || name === 'toolchains')
      ? [`--config=vitest.${name}.config.ts`]
      : [];
  if (filter.length === 0)
    return { tier: options.testNamePattern === undefined ? tier : undefined, runs: [[...args, ...configOf(tier)]] };
  const flags = filter.reduce((rest, name) => rest.toSpliced(rest.indexOf(name), 1), args);
  const groups = Map.groupBy(filter, (name) => (tierOf(name, []) === 'quick' ? tier : tierOf(name, [])));
  const runs = [...groups].flatMap(([name, filters]) =>
    planRuns([...filters, ...flags, ...configOf(name)], packages, shared),
  );
  return { tier: undefined, runs };
}
