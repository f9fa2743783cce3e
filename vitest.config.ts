import { randomInt } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { defineConfig } from 'vitest/config';

/**
 * Packages whose tests neither wait for real time nor load several threads: their files run side by side, on all cores. Of the
 * others two run at once, since they wait more than they work; and alone those that load every core by themselves.
 */
const PURE = new Set([
  'actors',
  'broadcast',
  'check',
  'clocks',
  'codec',
  'commit',
  'protocol',
  'quorum',
  'raft',
  'simulations',
  'snapshot',
  'state-machine',
  'dht',
  'hash-ring',
  'membership',
  'pbft',
]);
const ALONE = ['test/soak/**/*.test.ts'];

/** Folders of other packages of which the same is true. */
const PURE_PARTS: Readonly<Record<string, readonly string[]>> = {
  sim: ['choices', 'explore', 'show', 'world'],
};

/**
 * One project a package, so that `--project codec` runs one; tests that start worker threads need processes of their own,
 * hence forks. No test asserts speed: a time limit ends what hangs, and is far above what the longest takes on a machine
 * that others load, too.
 */
const testTimeout = 120_000;

/** For tests that start threads themselves. Why is told where systems start theirs: packages/threads/src/node-life.ts. */
const GENERIC_WRAPPERS = '--wasm-wrapper-tiering-budget=2000000000';

/** For those that load every core. */
const LONG = 300_000;

/** How many files run at once, and in which order those of a sort come. */
const AT_ONCE = { all: { files: '100%', turn: 0 }, two: { files: 2, turn: 1 }, one: { files: 1, turn: 2 } } as const;
type AtOnce = (typeof AT_ONCE)[keyof typeof AT_ONCE];

// Told before any test runs: one that hangs tells nothing.
if (process.env['TROUPE_PROPERTY_SEED'] === undefined) {
  process.env['TROUPE_PROPERTY_SEED'] = String(randomInt(2 ** 31));
  console.error(`Properties repeat with TROUPE_PROPERTY_SEED=${process.env['TROUPE_PROPERTY_SEED']}`);
}

const packages = readdirSync(new URL('./packages/', import.meta.url), { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .flatMap(({ name }) => {
    const parts = (PURE_PARTS[name] ?? []).map((part) => `packages/${name}/src/${part}/**/*.test.ts`);
    const atOnce = PURE.has(name) ? AT_ONCE.all : AT_ONCE.two;
    const rest = project(name, [`packages/${name}/src/**/*.test.ts`], testTimeout, atOnce, parts);
    return parts.length === 0 ? [rest] : [rest, project(`${name}-pure`, parts, testTimeout, AT_ONCE.all)];
  });

export default defineConfig({
  test: {
    watch: false,
    projects: [
      ...packages,
      project('scripts', ['scripts/**/*.test.ts']),
      project('benchmarks', ['benchmarks/**/*.test.ts']),
      project('examples', ['examples/**/*.test.ts']),
      project('test', ['test/**/*.test.ts'], LONG, AT_ONCE.two, ALONE),
      project('soak', ALONE, LONG, AT_ONCE.one),
    ],
  },
});

function project(
  name: string,
  include: readonly string[],
  timeout = testTimeout,
  atOnce: AtOnce = AT_ONCE.two,
  exclude: readonly string[] = [],
) {
  return {
    test: {
      name,
      include: [...include],
      exclude: ['**/node_modules/**', '**/dist/**', ...exclude],
      environment: 'node' as const,
      pool: 'forks' as const,
      setupFiles: ['test/properties.setup.ts'],
      execArgv: [GENERIC_WRAPPERS],
      testTimeout: timeout,
      hookTimeout: timeout,
      passWithNoTests: true,
      maxWorkers: atOnce.files,
      sequence: { groupOrder: atOnce.turn },
    },
  };
}
