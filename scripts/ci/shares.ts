/**
 * CI has no time for the files listed here, or for the tests tagged `full`. It divides them into shares, and each
 * run has one.
 */
import { spawnSync } from 'node:child_process';
import { matchesGlob } from 'node:path';
import type { Finding } from '../verify/finding.ts';
import { ROOT } from '../workspace.ts';

/** More shares make each run shorter. */
export const SHARES = 10;

/** Every run has `troupe sim` on each protocol, and one seed for each injected bug. */
const SEED_RUNS = [
  'packages/tools/simulations/**',
  'packages/*/*/src/sim/**',
  'packages/more-protocols/broadcast/**',
  'packages/tools/cli/src/explore.long.test.ts',
  'examples/*/simulation.long.test.ts',
  'packages/testing/sim/src/{world,explore}/**',
  'test/actors/cores/broadcast.long.test.ts',
  'test/snapshot/{outcomes,sim}.long.test.ts',
];

/** Stress tests. Faster tests, or other steps of CI, cover the same features. */
const STRESS = [
  'benchmarks/harness/bench.long.test.ts',
  'examples/*/main.long.test.ts',
  'packages/runtime/codec/src/decode/decoder.long.test.ts',
  'packages/testing/sim/src/actors/guarantees/**',
  'packages/runtime/threads/src/transport/hostile-bounds.long.test.ts',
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

/** Slow tests of details. Every run has the main tests of their packages. */
const DETAILS = [
  'examples/own-protocol/server.long.test.ts',
  'examples/webhooks/{deployment,move}.long.test.ts',
  'examples/{chat,conversation,playground}/browser.long.test.ts',
  'packages/tools/cli/src/{bench-module,check}.long.test.ts',
  'packages/foundation/clocks/src/logical-clocks.long.test.ts',
  'packages/runtime/codec/src/encode/tree-code.long.test.ts',
  'packages/protocols/raft/src/service/{inline,key-value-store,votes}.long.test.ts',
  'packages/testing/sim/src/run/simulate.long.test.ts',
  'packages/runtime/threads/src/runtime/node-inspector.long.test.ts',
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

/** These download large tools. */
const DOWNLOADS = ['test/toolchains/{jest,runtimes}.toolchain.ts'];

/** One pattern for each name in braces, so that each can be found stale. */
const ROTATING = [...SEED_RUNS, ...STRESS, ...DETAILS, ...DOWNLOADS].flatMap((pattern) => {
  const [before, names = '', after = ''] = pattern.split(/[{}]/);
  return names.split(',').map((name) => `${before}${name}${after}`);
});

/** A folder's pattern selects only its long tests. Every run has all integration files. */
const matches = (path: string, pattern: string): boolean =>
  pattern.includes('*') ? path.endsWith('.long.test.ts') && matchesGlob(path, pattern) : path === pattern;

/** Returns the share that `--share` names, from 1, or else that of the commit. @throws if there is no such share */
export function chooseShare(given: string | undefined): number {
  if (given === undefined) {
    const { stdout } = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: ROOT, encoding: 'utf8' });
    return 1 + (Number.parseInt(stdout?.slice(0, 8), 16) % SHARES || 0);
  }
  if (/^[1-9]\d*$/.test(given) && Number(given) <= SHARES) return Number(given);
  throw new Error(`Expected --share to be an integer from 1 to ${SHARES}, got ${given}.`);
}

/**
 * Returns the files that a run has whole, and the regular files, which it has without their tests tagged `full`.
 * Neighbouring files cost about the same, so they go to different shares.
 */
export function divide(files: readonly string[], share: number): { whole: string[]; regular: string[] } {
  const rotating = files.filter((path) => ROTATING.some((pattern) => matches(path, pattern)));
  const others = files.filter((path) => !rotating.includes(path));
  const whole = [...rotating, ...others].filter((_, index) => index % SHARES === share - 1);
  return { whole, regular: others.filter((path) => !whole.includes(path)) };
}

/** Reports the entries that match none of these long and toolchain files. */
export function checkShares(files: readonly string[]): Finding[] {
  const stale = ROTATING.filter((pattern) => !files.some((path) => matches(path, pattern)));
  return stale.map((pattern) => ({ path: 'scripts/ci/shares.ts', problem: `lists ${pattern}, which matches no test` }));
}
