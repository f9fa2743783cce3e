/** The fixed set of test files that CI runs. `npm run test:release` also runs the others. */
import { matchesGlob } from 'node:path';
import { listTests, type Tier } from '../test/tiers.ts';
import { type Lane, laneOf } from './lanes.ts';

/** Other steps of CI, or faster tests, cover the same features. */
const LEFT_OUT = [
  // Searches for injected bugs, which test the simulations and not the product.
  'test/simulations/{broadcast/bugs,paxos/paxos-members}.test.ts',
  'test/simulations/{durable,pbft-members,pbft-parties,queue,rollout,workflow}/*.test.ts',
  'examples/{checkpoint,shop,webhooks}/simulation.test.ts',
  // Long runs of seeds. CI runs `troupe sim` on each protocol.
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

export function testsInCi(tier: Tier): Record<Lane, string[]> {
  const files = listTests(tier).filter((path) => !LEFT_OUT.some((pattern) => matchesGlob(path, pattern)));
  return { core: [], experimental: [], ...Object.groupBy(files, laneOf) };
}
