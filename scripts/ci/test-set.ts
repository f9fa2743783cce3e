/** The fixed set of test files that CI runs. `npm run test:long` and `npm run test:toolchains` have the others. */
import { matchesGlob } from 'node:path';
import { listTests, type Tier } from '../test/tiers.ts';

/** Other steps of CI, or faster tests, cover the same features. */
const LEFT_OUT = [
  // Long runs of seeds. CI runs `troupe sim` on each protocol, and one seed for each injected bug.
  '{test/simulations,packages/*/*/src/sim,packages/more-protocols/broadcast}/**/*.long.test.ts',
  'packages/testing/sim/src/{world,explore,actors/guarantees}/**/*.long.test.ts',
  'packages/tools/cli/src/explore.long.test.ts',
  'examples/*/{simulation,main}.long.test.ts',
  'test/snapshot/{outcomes,sim}.long.test.ts',
  // Stress tests.
  'benchmarks/harness/bench.long.test.ts',
  'test/actors/{mailbox-deadlocks,simulated,causal/*,cores/{backpressure,broadcast,snapshots}}.long.test.ts',
  'test/commit/list-append.long.test.ts',
  'test/{dht,ids,pbft,raft}/threads.long.test.ts',
  'test/raft/{groups,restored}.long.test.ts',
  'test/sim/explore-actors.long.test.ts',
  'test/snapshot/{groups,initiators,pauses,clocks-and-redelivery}.long.test.ts',
  // Deployments of the examples and the guides.
  'test/nats/three-machines.long.test.ts',
  'examples/{chat,conversation,playground}/browser.long.test.ts',
  'examples/webhooks/{deployment,move}.long.test.ts',
  // These download large tools.
  'test/toolchains/{jest,runtimes}.toolchain.ts',
];

const EXPERIMENTAL = /^(packages\/applications|test\/(durable|entity|langgraph|queue|web|workflow))\//;

export function testsInCi(tier: Tier): { readonly core: string[]; readonly experimental: string[] } {
  const files = listTests(tier).filter((path) => !LEFT_OUT.some((pattern) => matchesGlob(path, pattern)));
  return {
    core: files.filter((path) => !EXPERIMENTAL.test(path)),
    experimental: files.filter((path) => EXPERIMENTAL.test(path)),
  };
}
