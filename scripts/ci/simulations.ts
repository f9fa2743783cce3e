import { crc32 } from 'node:zlib';

/**
 * The seeds that CI runs. Each count takes about five seconds of CPU time. A change to the simulated code changes the
 * course of its seeds, so a simulation continues beyond its count until it has reached every `sometimes` condition.
 */
const SEEDS: Readonly<Record<string, number>> = {
  broadcast: 400,
  cluster: 250,
  'cluster-snapshot': 40,
  commit: 1_000,
  // About 40 and 30 seconds. These seeds must catch the known mutations in scripts/sim-mutants.
  deployment: 40,
  'deployment:postgres': 3,
  dht: 160,
  durable: 60,
  'durable:upkeep': 40,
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
  workflow: 30,
  'workflow:programs': 40,
  'examples/checkpoint/simulation.ts': 50,
  'examples/conversation/simulation.ts': 20,
  // About 15 seconds, because each seed starts the whole shop.
  'examples/shop/simulation.ts': 13,
  'examples/crash-test/simulation.ts': 10,
  'examples/webhooks/simulation.ts': 20,
  'test/web/simulation.ts': 12,
};

const FIRST_SEEDS: Readonly<Record<string, number>> = { raft: 269 };

/** The named variations that CI runs, which `troupe sim --list` does not have. */
export const VARIATIONS: readonly string[] = Object.keys(SEEDS).filter((name) => name.includes(':'));

/** `service-seeds.ts` runs these simulations, with seeds for each service. */
export const BY_SERVICE: readonly string[] = ['stack', 'standalone'];

/** A condition that this multiple of the seeds does not reach fails CI. Make such a condition more likely. */
const EXTENSION_MAX = 10;

const PACKAGED_SEEDS_DEFAULT = 20;
const EXAMPLE_SEEDS_DEFAULT = 200;

/** The seeds of each service in those simulations. */
export const SERVICE_SEEDS = { count: 2, max: 80 } as const;

export function seedsOf(simulation: string): { from: number; count: number; max: number } {
  // Equal seeds would give all services the same settings and faults.
  if (BY_SERVICE.some((name) => simulation.startsWith(`${name}:`)))
    return { from: crc32(simulation) % 1_000, ...SERVICE_SEEDS };
  const count =
    SEEDS[simulation] ?? (simulation.startsWith('examples/') ? EXAMPLE_SEEDS_DEFAULT : PACKAGED_SEEDS_DEFAULT);
  return { from: FIRST_SEEDS[simulation] ?? 0, count, max: EXTENSION_MAX * count };
}

/** Returns the options of `troupe sim` for a packaged simulation or the path of an example's. */
export function seedOptions(simulation: string): string[] {
  const { from, count, max } = seedsOf(simulation);
  return ['--from', `${from}`, '--seeds', `${count}`, '--max-seeds', `${max}`, '--strict'];
}
