/** The restart policy and bookkeeping for nodes. Worker threads and simulated nodes use the same rules. */

import type { Choose, Milliseconds } from '../host/host.ts';
import { addCounters, type Counters, readCounters, Stat, type StatsBlock } from '../kernel/stats.ts';
import type { Backoff } from '../supervision/policy.ts';
import { backoffDelay } from '../supervision/supervisor-core.ts';
import { ID_MAX, isCount } from './wire.ts';

/** The restart policy of a node. */
export interface NodeRestarts {
  /** The most restarts within `restartPeriod`. After one more failure, the node stays down. */
  readonly restarts: number;
  /** The window in which restarts are counted, in milliseconds. */
  readonly restartPeriod: Milliseconds;
  /** The delay after a failed start. A node that had started successfully restarts immediately. */
  readonly backoff: Backoff;
}

/**
 * Which tells from other nodes are redelivered after a node restarts.
 *
 * - `none`: none. The messages on the node are counted as lost.
 * - `unbegun`: those whose handler had not started. Each message is handled at most once.
 * - `begun`: also those whose handler had started but not finished. Each message is handled at least once.
 *
 * With `begun`, a message that crashes its node twice becomes a `quarantined` dead letter. A crash is blamed on the
 * message whose handler was running or, if none was, on all messages whose handlers were suspended. A deliberate kill
 * is not blamed on any message.
 *
 * Asks are never redelivered. They reject when the node exits.
 */
export type Redelivery = 'none' | 'unbegun' | 'begun';
/** The valid values of `Redelivery`. */
export const REDELIVERIES: ReadonlySet<Redelivery> = new Set(['none', 'unbegun', 'begun']);

/** The number of node crashes after which a message is quarantined. */
export const ATTEMPTS_MAX = 2;

/** The default backoff for nodes. Causes of a failed start, such as a lack of memory, rarely go away immediately. */
export const NODE_BACKOFF: Backoff = { min: 100, max: 30_000, factor: 2, jitter: 0.2 };

/** The number of ids assumed to be used by an incarnation whose id counter is invalid. */
const IDS_ASSUMED = 1 << 24;

/**
 * Tracks the incarnations of one node for its host: whether it may restart, where its actor ids start, and its total
 * counters.
 */
export class NodeLives {
  /** The first actor id for the next incarnation, above all ids used so far. */
  firstId = 1;
  /** The limits for restarts. */
  policy: NodeRestarts;
  /** The summed counters of the incarnations that have exited. */
  private past: Counters | undefined = undefined;
  /** The times of the restarts within the period. */
  private restarts: Milliseconds[] = [];
  /** The number of consecutive failed starts. */
  private failedStarts = 0;
  private wasUp = false;

  constructor(policy: NodeRestarts) {
    this.policy = policy;
  }

  /** Forgets past restarts, because the node is being added again. Its ids and counters continue. */
  reset(policy: NodeRestarts): void {
    this.policy = policy;
    this.restarts = [];
    this.failedStarts = 0;
  }

  /** Records that the current incarnation started successfully. */
  up(): void {
    this.wasUp = true;
  }

  /**
   * Counts a restart. Call it whenever an incarnation exits.
   *
   * @returns the delay before the restart, or undefined if the node stays down
   */
  nextStart(now: Milliseconds, choose: Choose): Milliseconds | undefined {
    const { restarts, restartPeriod, backoff } = this.policy;
    this.failedStarts = this.wasUp ? 0 : this.failedStarts + 1;
    this.wasUp = false;
    this.restarts = [...this.restarts.filter((at) => now - at <= restartPeriod), now];
    if (this.restarts.length > restarts) return undefined;
    return this.failedStarts === 0 ? 0 : backoffDelay(backoff, this.failedStarts, choose);
  }

  /** Records the final counters of an incarnation that has exited. */
  over(stats: StatsBlock): void {
    this.past = this.counters(stats);
    this.firstId = firstIdAfter(this.firstId, stats[Stat.Ids]);
  }

  /** Returns the counters of all incarnations, including the current one. */
  counters(present: StatsBlock): Counters {
    return addCounters(this.past, readCounters(present));
  }
}

/** Returns an id above all that an incarnation used. Its counter is in shared memory and may be corrupt. */
function firstIdAfter(first: number, last: number | undefined): number {
  // It used no ids. Skip none, so that a node that keeps restarting does not exhaust them.
  if (last === 0) return first;
  const isValid = isCount(last) && last + 1 >= first && last < ID_MAX;
  return isValid ? last + 1 : Math.min(first + IDS_ASSUMED, ID_MAX);
}
