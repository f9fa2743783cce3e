/** The vitest configuration that the fast and the long tests share. */
import { randomInt } from 'node:crypto';
import { globSync } from 'node:fs';
import { sep } from 'node:path';
import type { TestProjectInlineConfiguration, ViteUserConfig } from 'vitest/config';
import { COMPILE_CACHE, FEWER_COLLECTIONS } from '../run-tool.ts';
import { ROOT } from '../workspace.ts';

/** Packages whose tests, outside `service/`, start no threads and never wait for real time. */
const SINGLE_THREADED = [
  'packages/*/{actors,broadcast,check,clocks,codec,hash-ring,protocol,quorum,simulations,state-machine}/src/**',
  'packages/{compose,*/*}/src/{core,sim}/**',
];

/**
 * Fast test files share processes, because loading and optimizing Troupe costs more than most tests do. These files
 * need a new process, or change theirs permanently.
 */
const OWN_PROCESS = [
  // They depend on the code that the codec has generated so far.
  'packages/runtime/codec/src/{code-generation,decode/decoder,values/shape-trie,encode/text-site}.test.ts',
  'test/cluster/code-generation.test.ts',
  // It writes to Array.prototype, which slows all later code.
  'packages/runtime/codec/src/values/models.test.ts',
  // They set a V8 flag, as the compute pool and the simulator's workers do. V8 then rejects all cached code.
  'packages/testing/sim/src/guards/{core-code,guards}.test.ts',
  'packages/testing/sim/src/run/explore-in-sandbox.test.ts',
  'packages/runtime/threads/src/runtime/thread-gate.test.ts',
  'test/actors/{placements,registered-classes}.test.ts',
  'test/codec/{libraries,paths}.test.ts',
  'test/sim/{sim-test,processes/tickets}.test.ts',
  'test/threads/documents.test.ts',
  // They mutate the services' modules as these load.
  'test/simulations/{entity,queue,workflow,durable}/{entity,queue,workflow,durable}.test.ts',
  'test/simulations/rollout/rollout.test.ts',
  // They load libraries that keep timers and connections between calls.
  'examples/webhooks/*.test.ts',
  'test/sim/node/*.test.ts',
  'test/web/*.test.ts',
  // They install a global tracer, or count the timers and listeners of the process.
  'packages/troupe/src/create-system.test.ts',
  'test/actors/shutdown.test.ts',
  'test/langgraph/graphs.test.ts',
  'test/telemetry/{later,request-context,spans}.test.ts',
];

/**
 * These files replace or reload modules, which needs Vite's module runner. Node.js loads all other files itself. That
 * is faster, and runs the code as worker threads do.
 */
const MOCK_MODULES = [
  'packages/testing/sim/src/run/interruptible-loops.test.ts',
  'packages/runtime/storage/src/journal/journal-file.test.ts',
  'packages/runtime/storage/src/platforms.test.ts',
  'test/actors/mistakes.test.ts',
  'test/entity/stores.test.ts',
  'test/lock/connect.test.ts',
];

/** These files keep every CPU core busy. */
const ALONE = ['test/soak/*.long.test.ts', 'test/compatibility/rolling-upgrade.long.test.ts'];

/**
 * These suites copy large buffers. By default, V8 marks its whole heap after every 64 MiB of them, which takes up to
 * a third of a file's time. Tests of memory keep the default.
 */
const LARGE_BUFFERS = {
  patterns: [
    'test/{broadcast,compatibility,compose,dht,paxos,pbft,raft,replication,services,simulations}/**/*.test.ts',
  ],
  exclude: ['**/*heap*', '**/long-history.*'],
};

/** Watch mode needs the import graph, which `scripts/test/resolver.ts` hides from Vitest. */
const IS_WATCHING = process.argv.some((argument) => ['watch', '--watch', '-w'].includes(argument));

/**
 * How many files run concurrently. The groups run one after another. Threaded tests spend much of their time waiting
 * for disks and timers, but the long ones start many processes.
 */
const groupsOf = (isLong: boolean) =>
  ({
    singleThreaded: { maxWorkers: '100%', sequence: { groupOrder: 0 } },
    threaded: { maxWorkers: isLong ? 2 : 3, sequence: { groupOrder: 1 } },
    alone: { maxWorkers: 1, sequence: { groupOrder: 2 } },
  }) as const;

/** No test asserts speed. This limit only ends a test that hangs, so it is generous enough for a loaded machine. */
const TIMEOUT_MILLISECONDS = 300_000;

const CPU_TIME = 'scripts/test/cpu-time.setup.js';

export const TAGS = [{ name: 'full', description: 'Slow. CI and npm test leave it to npm run test:long.' }];

/**
 * Returns a configuration with one project for each way to run a file.
 *
 * @param files the paths of the test files
 * @param isLong whether these are the long tests, of which every file gets a process of its own
 */
export function testConfig(files: readonly string[], { isLong = false } = {}): ViteUserConfig {
  // Only the full form draws a new seed, so that CI cannot fail without a change.
  if (process.env['TROUPE_LONG'] !== 'full') process.env['TROUPE_PROPERTY_SEED'] ??= '1';
  // Printed before any test runs, because a test that hangs prints nothing.
  if (process.env['TROUPE_PROPERTY_SEED'] === undefined) {
    process.env['TROUPE_PROPERTY_SEED'] = String(randomInt(2 ** 31));
    console.error(`To repeat the property tests, set TROUPE_PROPERTY_SEED=${process.env['TROUPE_PROPERTY_SEED']}`);
  }
  // The test processes inherit it, and so do the programs that they start.
  Object.assign(process.env, COMPILE_CACHE);
  const common = {
    environment: 'node',
    // Tests that start worker threads need a process of their own.
    pool: 'forks',
    setupFiles: [CPU_TIME, 'test/properties.setup.ts'],
    testTimeout: TIMEOUT_MILLISECONDS,
    hookTimeout: TIMEOUT_MILLISECONDS,
    tags: TAGS,
  };
  const groups = groupsOf(isLong);
  const remaining = new Set(files);
  // A file belongs to the first project that matches it.
  const take = (patterns: readonly string[], exclude: readonly string[] = []): string[] =>
    globSync(patterns, { cwd: ROOT, exclude })
      .map((path) => path.replaceAll(sep, '/'))
      .filter((path) => remaining.delete(path));
  const mocks = { test: { ...common, ...groups.threaded, name: 'mocks', include: take(MOCK_MODULES) } };
  const native = [
    { name: 'alone', include: take(ALONE), ...groups.alone },
    { name: 'isolated', include: take(OWN_PROCESS), ...groups.threaded, isolate: true },
    { name: 'single-threaded', include: take(SINGLE_THREADED), ...groups.singleThreaded },
    {
      name: 'services',
      include: take(LARGE_BUFFERS.patterns, LARGE_BUFFERS.exclude),
      ...groups.threaded,
      execArgv: [FEWER_COLLECTIONS],
    },
    { name: 'suites', include: take(['test/**/*.test.ts']), ...groups.threaded },
    { name: 'modules', include: [...remaining], ...groups.threaded },
  ].map(
    (project): TestProjectInlineConfiguration => ({
      test: {
        ...common,
        isolate: isLong || IS_WATCHING,
        ...project,
        ...(IS_WATCHING ? {} : { setupFiles: [CPU_TIME, 'scripts/test/file.setup.js'] }),
        experimental: { viteModuleRunner: false, nodeLoader: false },
      },
    }),
  );
  return { test: { watch: false, projects: [...native, mocks] } };
}
