/**
 * The seeds that CI runs. Each count takes about five seconds of CPU time. A change to the simulated code changes the
 * course of its seeds, so a simulation continues beyond its count until it has reached every `sometimes` condition.
 */
const SEEDS: Readonly<Record<string, number>> = {
  broadcast: 400,
  cluster: 250,
  'cluster-snapshot': 40,
  commit: 1_000,
  dht: 80,
  durable: 60,
  'durable-causal': 60,
  'durable-fifo': 60,
  'durable-leadership': 60,
  'durable-total-order': 60,
  entity: 18,
  lock: 160,
  membership: 300,
  paxos: 200,
  'paxos-single': 1_000,
  pbft: 160,
  'pbft-parties': 4,
  queue: 50,
  raft: 40,
  saga: 400,
  snapshot: 400,
  'three-phase-commit': 1_000,
  transaction: 250,
  'transaction-three-phase': 150,
  workflow: 50,
  'examples/checkpoint/simulation.ts': 50,
  'examples/conversation/simulation.ts': 20,
  // About 15 seconds, because each seed starts the whole shop.
  'examples/shop/simulation.ts': 13,
  'examples/webhooks/simulation.ts': 20,
  'test/web/simulation.ts': 12,
};

const FIRST_SEEDS: Readonly<Record<string, number>> = { raft: 269 };

/** `service-seeds.ts` runs these simulations, with seeds for each service. */
export const BY_SERVICE: readonly string[] = ['stack', 'standalone'];

/** A condition that this multiple of the seeds does not reach fails CI. Make such a condition more likely. */
const EXTENSION_MAX = 10;

const PACKAGED_SEEDS_DEFAULT = 20;
const EXAMPLE_SEEDS_DEFAULT = 200;

/** Returns the options of `troupe sim` for a packaged simulation or the path of an example's. */
export function seedOptions(simulation: string): string[] {
  const seeds =
    SEEDS[simulation] ?? (simulation.startsWith('examples/') ? EXAMPLE_SEEDS_DEFAULT : PACKAGED_SEEDS_DEFAULT);
  const from = FIRST_SEEDS[simulation];
  return [
    ...(from === undefined ? [] : ['--from', String(from)]),
    '--seeds',
    String(seeds),
    '--max-seeds',
    String(EXTENSION_MAX * seeds),
    '--strict',
  ];
}
