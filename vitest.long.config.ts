/**
 * `npm run test:long`: the `*.long.test.ts` files. With `TROUPE_LONG=short`, as in CI, the tests that have a size run a
 * small one. The files listed below and the tests tagged `full` are left out.
 */
import { testConfig } from './scripts/test-config.ts';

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
  'packages/codec/src/decoder.long.test.ts',
  'packages/sim/src/actors/guarantees/**',
  'packages/threads/src/hostile-bounds.long.test.ts',
  'test/actors/simulated.long.test.ts',
  'test/actors/cores/{backpressure,snapshots}.long.test.ts',
  'test/raft/{groups,restored}.long.test.ts',
  'test/sim/explore-actors.long.test.ts',
  'test/snapshot/{groups,initiators,pauses,together}.long.test.ts',
  'test/threads/{compute,ends,ids}.long.test.ts',
];

const isShort = process.env['TROUPE_LONG'] === 'short';
if (isShort) for (const [name, size] of Object.entries(SHORT_SIZES)) process.env[name] ??= size;

export default testConfig('*.long.test.ts', isShort ? [...SEED_RUNS, ...STRESS] : []);
