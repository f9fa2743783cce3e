/** Which command runs a test file. A file is part of `npm test` unless it is long or is listed as an integration test. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { laneOf } from '../ci/lanes.ts';
import type { Finding } from '../verify/finding.ts';
import { ROOT, readJson, splitSourcePath } from '../workspace.ts';

export type Tier = 'quick' | 'integration' | 'long' | 'toolchains';

/** The seconds that each test file took, by path. */
export type TestTimes = Readonly<Record<string, number>>;

export const INTEGRATION_PATH = 'scripts/test/integration-tests.json';
export const INTEGRATION = readJson<readonly string[]>(join(ROOT, INTEGRATION_PATH));

/** These are part of `npm test` however long they take. They run actors and every service on real threads. */
const ALWAYS_QUICK = ['test/actors/tell-ask.test.ts', 'test/services/threads.test.ts'];

export function tierOf(path: string, integration: readonly string[] = INTEGRATION): Tier {
  if (/\.toolchain\b/.test(path)) return 'toolchains';
  if (/\.long\b/.test(path)) return 'long';
  return integration.includes(path) ? 'integration' : 'quick';
}

/** Returns the sorted paths of the test files of these tiers. */
export function listTests(...tiers: readonly Tier[]): string[] {
  const files = ['benchmarks', 'examples', 'packages', 'scripts', 'test'].flatMap(testsBelow);
  return files.filter((path) => tiers.includes(tierOf(path))).sort();
}

function testsBelow(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return ['node_modules', 'dist'].includes(entry.name) ? [] : testsBelow(path);
    return /\.(test|toolchain)\.ts$/.test(path) ? path : [];
  });
}

/**
 * Returns the new list of integration tests: the files that took more than `secondsMax`, except the fastest of each
 * package of the core. A file without a time keeps its tier.
 */
export function splitTests(
  files: readonly string[],
  integration: readonly string[],
  times: TestTimes,
  secondsMax: number,
): string[] {
  const secondsOf = (path: string): number => times[path] ?? (integration.includes(path) ? Number.MAX_VALUE : 0);
  const fastestFirst = files.toSorted((a, b) => secondsOf(a) - secondsOf(b));
  const kept = [...ALWAYS_QUICK, ...[...byCorePackage(fastestFirst).values()].map(([fastest]) => fastest)];
  return files.filter((path) => secondsOf(path) > secondsMax && !kept.includes(path));
}

/** Reports stale entries in the list of integration tests, and core packages that `npm test` would leave out. */
export function checkTiers(files: readonly string[], integration: readonly string[] = INTEGRATION): Finding[] {
  const quick = files.filter((path) => !integration.includes(path));
  const tested = byCorePackage(quick);
  const untested = [...byCorePackage(files).keys()].filter((id) => !tested.has(id));
  const missing = [...untested, ...ALWAYS_QUICK.filter((path) => !quick.includes(path))];
  return [
    ...integration
      .filter((path) => !files.includes(path))
      .map((path) => `lists ${path}, which is not a fast test file`),
    ...missing.map((name) => `leaves npm test without ${name}`),
  ].map((problem) => ({ path: INTEGRATION_PATH, problem }));
}

/** Shared suites, examples, benchmarks and scripts each count as a package. */
function byCorePackage(files: readonly string[]): Map<string | undefined, string[]> {
  const core = files.filter((path) => laneOf(path) === 'core');
  return Map.groupBy(core, (path) => splitSourcePath(path)?.id ?? path.replace(/^test\//, '').split('/')[0]);
}
