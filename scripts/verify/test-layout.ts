/** Where the tests of a package live. `npm run verify` enforces the layout, and `npm test -- PACKAGE` relies on it. */

import type { PackageFolders, SourceFile } from '../workspace.ts';
import type { Finding } from './finding.ts';

/** Folders in `test/` that run the same scenarios on several packages. The name of each test includes its package. */
export const SHARED_SUITES: readonly string[] = ['services', 'replication', 'compatibility'];

/** Folders in `test/` that test Troupe as a whole. */
const SYSTEM_SUITES: readonly string[] = ['soak', 'toolchains'];

/** Patterns for the names of a package's tests in the shared suites, where the package's own name is not enough. */
const TEST_NAMES: Readonly<Record<string, string>> = {
  commit: 'commit|transaction',
  entity: 'entit(y|ies)',
  // Every service is built on the kit.
  'service-kit': '.',
};

/** Reports the test files that `npm test -- PACKAGE` would not find for any package. */
export function checkTestLayout(files: readonly Pick<SourceFile, 'path'>[], packages: PackageFolders): Finding[] {
  const folders = [
    ...[...packages.keys()].flatMap((id) => foldersOf(id, packages)),
    ...[...SHARED_SUITES, ...SYSTEM_SUITES].map((suite) => `test/${suite}/`),
    ...['benchmarks/', 'examples/', 'scripts/'],
  ];
  const problem =
    'belongs to no package: move it to packages/GROUP/NAME/src/ or test/NAME/, or to test/services/ if it tests several';
  return files
    .filter(({ path }) => path.endsWith('.test.ts') && !folders.some((folder) => path.startsWith(folder)))
    .map(({ path }) => ({ path, problem }));
}

/**
 * Translates the arguments of `npm test` into those of one or two Vitest runs. Package names select the packages' own
 * folders, and then their tests in the shared suites. Other arguments keep their meaning in Vitest.
 *
 * @param shared the sources of the shared suites
 */
export function planRuns(args: readonly string[], packages: PackageFolders, shared: readonly SourceFile[]): string[][] {
  // An argument after an option such as `-t` may be its value.
  const optionsStart = [...args, '-'].findIndex((argument) => /^-[^=]*$/.test(argument));
  const leading = args.slice(0, optionsStart);
  const options = [...leading.filter(isOption), ...args.slice(optionsStart)];
  const filters = leading.filter((argument) => !isOption(argument));
  const selected = filters.filter((filter) => packages.has(filter));
  const own = filters.flatMap((filter) => (selected.includes(filter) ? foldersOf(filter, packages) : [filter]));
  const users = shared.filter(({ text }) => selected.some((id) => importPattern(id).test(text)));
  const suites = SHARED_SUITES.map((suite) => `test/${suite}/`).filter(
    (folder) => !own.includes(folder) && users.some(({ path }) => path.startsWith(folder)),
  );
  // Vitest takes only one pattern for test names.
  const hasPattern = options.some((option) => /^(-t|--testNamePattern)\b/.test(option));
  if (suites.length === 0 || hasPattern) return [[...own, ...suites, ...options]];
  const pattern = `\\b(?i:${selected.map((id) => TEST_NAMES[id] ?? id).join('|')})`;
  return [
    [...own, '--passWithNoTests', ...options],
    [...suites, '--passWithNoTests', '-t', pattern, ...options],
  ];
}

const foldersOf = (id: string, packages: PackageFolders): string[] => [`${packages.get(id)}/src/`, `test/${id}/`];
const isOption = (argument: string): boolean => argument.startsWith('-');
const importPattern = (id: string): RegExp => new RegExp(`troupe/${id === 'service-kit' ? 'service' : id}\\b`);
