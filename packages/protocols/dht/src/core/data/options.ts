/** The options of a member, their defaults and their validation. */
import type { NodeId } from '@troupe/protocol';
import { errorOf, invalid } from '../errors.ts';
import { isInteger } from '../guards.ts';
import { isRing, type Ring } from '../ring/ring.ts';
import { LEVELS, type Level } from './operations.ts';

/** What a member does when it cannot reach a majority of the members. */
export const PARTITION_STRATEGIES = ['continue', 'fail-fast', 'wait', 'read-only'] as const;

/** One of {@link PARTITION_STRATEGIES}. */
export type PartitionStrategy = (typeof PARTITION_STRATEGIES)[number];

/** The settings that may differ between members and between restarts. Times are in ticks. */
export interface DhtSettings {
  /** The level of operations that specify none. Keys with a strong prefix are always `strong`. */
  readonly level: Exclude<Level, 'strong'>;
  /** The number of replicas that must answer a read. @default a majority of N */
  readonly r: number;
  /** The number of replicas that must acknowledge a write. @default a majority of N */
  readonly w: number;
  /** A write fails if the store has fewer members than this. @default `w` if it is specified, and otherwise 1 */
  readonly wMin?: number;
  /** Whether hints count toward W, and R shrinks to the reachable owners, at the levels that allow it. */
  readonly sloppy: boolean;
  readonly partitionStrategy: PartitionStrategy;
  /** If `false`, the member persists nothing, and the other replicas refill it after every restart. */
  readonly durable: boolean;
  /** If `true`, the member pulls one chunk for each `transfer` request. Otherwise it pulls chunks continuously. */
  readonly pacedTransfers: boolean;
  /** The period of the member's only timer while it has work, and so the time after which a message is resent. */
  readonly retryTicks: number;
  /** The time after which an operation fails and a peer that does not answer a pull is skipped. */
  readonly timeoutTicks: number;
  /** The interval between anti-entropy exchanges. Each exchange is with the next peer in turn. */
  readonly antiEntropyTicks: number;
  /** The interval between attempts to purge tombstones. */
  readonly purgeTicks: number;
  /** The approximate size of a chunk of transferred, repaired or purged entries, in bytes. */
  readonly chunkBytes: number;
  /** A coordinator rejects a write that would leave a key with more concurrent values than this. */
  readonly siblingsMax: number;
}

/** @internal The options of the `dht` core. */
export interface DhtOptions extends Optional<DhtSettings> {
  readonly self: NodeId;
  /** Unused by the core. Hosts use it to find the other members. */
  readonly nodes: readonly NodeId[];
  /** The first ring or any later one. A member that the ring does not list waits until it is added. */
  readonly ring: Ring;
  /**
   * Set this if an earlier process may have served under the same id. If the member then has no records, it is refilled
   * before it serves. A `start` event with `restarted` has the same effect.
   */
  readonly restarted?: boolean | undefined;
  /** Tells stores of the same name apart. Members with different origins ignore each other. */
  readonly origin?: string | undefined;
}

type Optional<T> = { readonly [K in keyof T]?: T[K] | undefined };

/** The defaults of {@link DhtSettings}, for ticks of one millisecond. */
const DHT_DEFAULTS: Omit<DhtSettings, 'r' | 'w'> = {
  level: 'eventual',
  sloppy: true,
  partitionStrategy: 'continue',
  durable: true,
  pacedTransfers: false,
  retryTicks: 100,
  timeoutTicks: 2_000,
  antiEntropyTicks: 1_000,
  purgeTicks: 1_000,
  chunkBytes: 2 ** 16,
  siblingsMax: 64,
};

export function majority(count: number): number {
  return (count >> 1) + 1;
}

/**
 * Validates the options and fills in the defaults.
 *
 * @throws TROUPE_DHT_INVALID
 */
export function settingsOf(options: Omit<DhtOptions, 'self' | 'nodes'>): DhtSettings {
  demand(isRing(options.ring), 'a ring from createRing', options.ring);
  const { n } = options.ring.layout;
  const defaults: DhtSettings = { ...DHT_DEFAULTS, r: majority(n), w: majority(n), wMin: options.w ?? 1 };
  const entries = Object.entries(defaults).map(([name, fallback]) => {
    const value = options[name as keyof DhtSettings] ?? fallback;
    if (typeof fallback === 'boolean') demand(typeof value === 'boolean', `${name} to be a boolean`, value);
    if (typeof fallback === 'number') demand(isInteger(value, 1), `${name} to be a positive integer`, value);
    return [name, value];
  });
  const settings = Object.fromEntries(entries) as DhtSettings;
  const { level, r, w, partitionStrategy } = settings;
  demand(r <= n, `r to be at most n (${n})`, r);
  demand(w <= n, `w to be at most n (${n})`, w);
  const levels = LEVELS.filter((name) => name !== 'strong');
  demand(levels.includes(level), `the default level to be one of ${levels.join(', ')}`, level);
  const isStrategy = PARTITION_STRATEGIES.includes(partitionStrategy);
  demand(isStrategy, `partitionStrategy to be one of ${PARTITION_STRATEGIES.join(', ')}`, partitionStrategy);
  return settings;
}

function demand(condition: boolean, expected: string, got: unknown): void {
  if (!condition) throw errorOf(invalid(expected, got));
}
