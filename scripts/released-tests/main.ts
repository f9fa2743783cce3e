/**
 * `node scripts/released-tests/main.ts [FILTER ...] [--share K/N] [--long] [--list]` runs the previous release's tests of
 * the public API, unchanged, against this checkout. It fails unless `reasons.ts` lists exactly the tests that fail.
 *
 * A filter is a part of a path. `--long` selects the `*.long.test.ts` files instead of the fast ones.
 */
import { existsSync, rmSync, symlinkSync } from 'node:fs';
import { join, posix } from 'node:path';
import { parseArgs } from 'node:util';
import { checkOut, hasCommit, PREVIOUS_RELEASE } from '@troupe/test/releases';
import { startVitest, type TestModule } from 'vitest/node';
import { COMPILE_CACHE } from '../run-tool.ts';
import { ROOT, readPackageFolders, readPackages, readSources } from '../workspace.ts';
import { compare, type Result, WHOLE_FILE } from './compare.ts';
import { REASONS } from './reasons.ts';
import { isShipped, publicTests, shareOf } from './select.ts';

const { values, positionals: filters } = parseArgs({
  options: {
    share: { type: 'string', default: '0/1' },
    long: { type: 'boolean', default: false },
    list: { type: 'boolean' },
  },
  allowPositionals: true,
});
if (!hasCommit(PREVIOUS_RELEASE))
  throw new Error(`The commit ${PREVIOUS_RELEASE} is missing. Run git fetch --unshallow.`);

using release = checkOut(PREVIOUS_RELEASE);
const root = release.path;
const packages = readPackages(root);
const sources = [
  ...packages.flatMap((pack) => pack.sources),
  ...readSources('test', root),
  ...readSources('examples', root),
];
const entryPoints = packages.flatMap(({ folder, manifest }) =>
  Object.entries(manifest.exports ?? {}).flatMap(([name, path]) =>
    path === null || name === './internal' ? [] : [posix.join(folder, path)],
  ),
);
// The release's own compatibility tests are a subset of this checkout's.
const all = publicTests(sources, new Set(entryPoints)).filter((path) => !path.startsWith('test/compatibility/'));
const ofKind = all.filter((path) => path.endsWith('.long.test.ts') === values.long);
const unmatched = filters.filter((filter) => !ofKind.some((path) => path.includes(filter)));
if (unmatched.length > 0) throw new Error(`No test of the public API matches ${unmatched.join(', ')}. See --list.`);
const matching = ofKind.filter((path) => filters.length === 0 || filters.some((filter) => path.includes(filter)));
const files = shareOf(matching, values.share);
if (files.length === 0) throw new Error(`The share ${values.share} of ${matching.length} files is empty.`);

if (values.list) console.log(files.join('\n'));
else {
  // No module of the release remains, so an import by name, a relative import and a child process all get today's code.
  const folders = readPackageFolders();
  for (const { id, folder, sources } of packages)
    for (const { path } of sources) if (isShipped(path)) replace(path, path.replace(folder, folders.get(id) ?? folder));
  for (const { manifest } of packages) replace(`node_modules/${manifest.name}`);
  // It finds the modules to mutate by their paths in this checkout.
  replace('test/mutations.ts');
  const problems = await run();
  for (const problem of problems) console.error(problem);
  console.log(
    problems.length === 0
      ? `ok: ${files.length} test files of release ${PREVIOUS_RELEASE}, in which every failure has its reason`
      : 'FAILED: fix the break, or update scripts/released-tests/reasons.ts',
  );
  process.exitCode = problems.length === 0 ? 0 : 1;
}

function replace(path: string, current: string = path): void {
  rmSync(join(root, path));
  if (existsSync(join(ROOT, current))) symlinkSync(join(ROOT, current), join(root, path));
}

async function run(): Promise<string[]> {
  Object.assign(process.env, COMPILE_CACHE);
  process.chdir(root);
  const vitest = await startVitest([], {
    root,
    config: false,
    watch: false,
    include: files,
    pool: 'forks',
    maxWorkers: 2,
    // A race in a released test cannot be corrected.
    retry: 1,
    reporters: ['minimal'],
    setupFiles: ['test/properties.setup.ts'],
    tags: [{ name: 'full' }],
    testTimeout: 300_000,
    hookTimeout: 300_000,
    experimental: { viteModuleRunner: false, nodeLoader: false },
  });
  process.chdir(ROOT);
  const results = new Map<string, Result[]>(files.map((file) => [file, []]));
  for (const module of vitest.state.getTestModules()) results.set(module.relativeModuleId, resultsOf(module));
  const unhandled = vitest.state.getUnhandledErrors().map((error) => `unhandled error: ${(error as Error)?.message}`);
  return [...compare(all, results, REASONS), ...unhandled];
}

function resultsOf(module: TestModule): Result[] {
  const tests = [...module.children.allTests()].map((test) => ({ name: test.fullName, state: test.result().state }));
  const hasErrors = [module, ...module.children.allSuites()].some((suite) => suite.errors().length > 0);
  return hasErrors ? [...tests, { name: WHOLE_FILE, state: 'failed' }] : tests;
}
