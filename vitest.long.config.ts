/**
 * `npm run test:long`: the `*.long.test.ts` files. With `TROUPE_LONG=short`, as in CI, the tests that have a size run a
 * small one. The files listed below and the tests tagged `full` are left out. The full form also runs the fast tests
 * that use `test/repetitions.ts`, with all of their repetitions.
 */
import { testConfig } from './scripts/test-config.ts';
import { readSources } from './scripts/workspace.ts';

const SHORT_SIZES = {
  TROUPE_SOAK_SECONDS: '10',
  TROUPE_KILLS: '1',
  TROUPE_TORTURE_FRAMES: '50000',
  TROUPE_HOSTILE_FRAMES: '5000',
  TROUPE_CHECK_RUNS: '200',
};

/** CI runs `troupe sim` on every protocol instead, and `npm test` has one seed for each injected bug. */
const SEED_RUNS = [
  'packages/simulations/**',
  'packages/*/src/sim/**',
  'packages/broadcast/**',
  'packages/cli/src/explore.long.test.ts',
  'examples/*/simulation.long.test.ts',
  'packages/sim/src/{world,explore}/**',
  'test/actors/cores/broadcast.long.test.ts',
  'test/snapshot/{outcomes,sim}.long.test.ts',
];

/** Stress tests. Faster tests, or other steps of CI, cover the same features. */
const STRESS = [
  'benchmarks/harness/bench.long.test.ts',
  'examples/*/main.long.test.ts',
  'packages/codec/src/decode/decoder.long.test.ts',
  'packages/sim/src/actors/guarantees/**',
  'packages/threads/src/transport/hostile-bounds.long.test.ts',
  'test/actors/{knots,simulated}.long.test.ts',
  'test/actors/causal/**',
  'test/actors/cores/{backpressure,snapshots}.long.test.ts',
  'test/commit/list-append.long.test.ts',
  'test/dht/consistency.long.test.ts',
  'test/{dht,ids,pbft,raft}/threads.long.test.ts',
  'test/raft/{groups,restored}.long.test.ts',
  'test/sim/explore-actors.long.test.ts',
  'test/snapshot/{groups,initiators,pauses,together}.long.test.ts',
  'test/threads/{closing,compute,ends}.long.test.ts',
];

/** Slow tests of details. CI still runs the main tests of their packages. */
const DETAILS = [
  'examples/own-protocol/server.long.test.ts',
  'examples/webhooks/{deployment,move}.long.test.ts',
  'examples/{chat,conversation,playground}/browser.long.test.ts',
  'packages/cli/src/{bench-module,check}.long.test.ts',
  'packages/clocks/src/logical-clocks.long.test.ts',
  'packages/codec/src/encode/tree-code.long.test.ts',
  'packages/raft/src/service/{inline,key-value-store,votes}.long.test.ts',
  'packages/sim/src/run/simulate.long.test.ts',
  'packages/threads/src/runtime/node-inspector.long.test.ts',
  'test/actors/cores/detectors.long.test.ts',
  'test/actors/{ask-chains,left-running}.long.test.ts',
  'test/cluster/inspector.long.test.ts',
  'test/durable/postgres-connections.long.test.ts',
  'test/raft/{fail-over,quiescence}.long.test.ts',
  'test/services/groups/processes.long.test.ts',
  'test/sim/node/{command,guards}.long.test.ts',
  'test/snapshot/going-on.long.test.ts',
  'test/threads/{accounting,open-at-the-end,recovery,redelivery,watchdog}.long.test.ts',
];

function shortForm() {
  for (const [name, size] of Object.entries(SHORT_SIZES)) process.env[name] ??= size;
  return testConfig('*.long.test.ts', [...SEED_RUNS, ...STRESS, ...DETAILS], { isLong: true });
}

function fullForm() {
  process.env['TROUPE_LONG'] = 'full';
  const fastOnly = ['packages', 'test', 'examples', 'benchmarks', 'scripts']
    .flatMap((folder) => readSources(folder))
    .filter(({ path, text }) => /(?<!\.long)\.test\.ts$/.test(path) && !/\/repetitions(\.ts)?';/.test(text))
    .map(({ path }) => path);
  return testConfig('*.test.ts', fastOnly, { isLong: true });
}

export default process.env['TROUPE_LONG'] === 'short' ? shortForm() : fullForm();
