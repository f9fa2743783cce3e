import { crc32 } from 'node:zlib';

/**
 * The seeds that CI runs. Each count takes a few seconds of CPU time. A release runs more seeds, and requires every
 * `sometimes` condition.
 */
const SEEDS: Readonly<Record<string, number>> = {
  broadcast: 80,
  cluster: 130,
  'cluster-snapshot': 40,
  commit: 500,
  // These seeds must catch the known mutations in scripts/sim-mutants.
  deployment: 30,
  'deployment:postgres': 2,
  dht: 60,
  'dht:client': 100,
  'dht:components': 30,
  'dht:control': 40,
  'dht:members': 100,
  durable: 60,
  'durable:upkeep': 40,
  'durable-causal': 30,
  'durable-fifo': 30,
  'durable-leadership': 30,
  'durable-total-order': 30,
  entity: 18,
  lock: 100,
  members: 6,
  membership: 150,
  model: 1,
  'model:defined-service': 12,
  'model:dht': 4,
  'model:dht-disks': 1,
  'model:dht-files': 1,
  'model:dht-handles': 1,
  'model:dht-members': 1,
  'model:dht-processes': 1,
  'model:dht-threads': 1,
  'model:entity': 8,
  'model:entity-runtime': 160,
  'model:groups': 18,
  'model:handles': 20,
  'model:hosts': 5,
  'model:key-value': 8,
  'model:own-service': 8,
  'model:postgres': 1,
  'model:postgres-intake': 2,
  'model:postgres-stores': 1,
  'model:postgres-tables': 1,
  'model:queue': 3,
  'model:queue-clients': 4,
  'model:queue-lanes': 4,
  'model:replica-client': 12,
  'model:replica-member': 12,
  'model:runtime': 6,
  'model:stores': 4,
  'model:volumes': 30,
  'model:workers': 3,
  'model:workflow': 4,
  'model:workflow-crashes': 2,
  'model:workflow-moves': 2,
  'model:workflow-timeline': 12,
  paxos: 200,
  'paxos-members': 40,
  'paxos-single': 500,
  pbft: 80,
  'pbft-members': 30,
  'pbft-parties': 4,
  queue: 20,
  raft: 40,
  rollout: 16,
  saga: 200,
  snapshot: 200,
  'three-phase-commit': 500,
  transaction: 130,
  'transaction-three-phase': 80,
  workflow: 20,
  'workflow:programs': 40,
  'examples/bank/simulation.ts': 50,
  'examples/checkpoint/simulation.ts': 20,
  'examples/conversation/simulation.ts': 20,
  // Each seed starts the whole shop.
  'examples/shop/simulation.ts': 4,
  'examples/crash-test/simulation.ts': 10,
  'examples/webhooks/simulation.ts': 5,
  'test/durable/comparison/simulation.ts': 12,
  'test/web/simulation.ts': 6,
};

/** These shorten the search for a rare condition, an injected bug or a known mutation. */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  pbft: 80,
  raft: 269,
  'stack:dht': 273,
  'stack:entity': 244,
  'standalone:entity': 889,
};

/** The megabytes of the simulations that need more than the default of `troupe sim`. */
export const MEMORY: Readonly<Record<string, number>> = { 'model:workflow-crashes': 4_096 };

/** `seeds.ts` runs these: the variations, which `troupe sim --list` does not have, and those with expensive seeds. */
export const IN_ONE_THREAD: readonly string[] = Object.keys(SEEDS).filter((name) =>
  /:|^(deployment|durable|entity|members|model|pbft-parties|queue|rollout|workflow)$/.test(name),
);

/** `service-seeds.ts` runs these simulations, with seeds for each service. */
export const BY_SERVICE: readonly string[] = ['stack', 'standalone', 'replacement'];

/** A release runs this multiple of the seeds. */
const EXTENSION_MAX = 20;

const PACKAGED_SEEDS_DEFAULT = 20;
const EXAMPLE_SEEDS_DEFAULT = 200;

/** The seeds of each service in those simulations. */
export const SERVICE_SEEDS = { count: 1, max: 80 } as const;

export function seedsOf(simulation: string): { from: number; count: number; max: number } {
  // Equal seeds would give all services the same settings and faults.
  if (BY_SERVICE.some((name) => simulation.startsWith(`${name}:`)))
    return { from: FIRST_SEEDS[simulation] ?? crc32(simulation) % 1_000, ...SERVICE_SEEDS };
  const count =
    SEEDS[simulation] ?? (simulation.startsWith('examples/') ? EXAMPLE_SEEDS_DEFAULT : PACKAGED_SEEDS_DEFAULT);
  return { from: FIRST_SEEDS[simulation] ?? 0, count, max: EXTENSION_MAX * count };
}

/** Returns the options of `troupe sim` for a packaged simulation or the path of an example's. */
export function seedOptions(simulation: string): string[] {
  const { from, count } = seedsOf(simulation);
  return ['--from', `${from}`, '--seeds', `${count}`];
}
