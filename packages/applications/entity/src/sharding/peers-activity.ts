/**
 * Decides when a process asks its peers for their statuses. It asks each round while something has recently changed.
 * An idle cluster sends almost nothing, and the process whose status changes first notifies the others.
 */

import type { HostShards } from '../routing/protocol.ts';
import type { PeerStatus } from './actors.ts';

/** How long a process keeps asking after a change, in milliseconds. */
const ACTIVE_TIME = 3_000;
/** The least time between two notifications. The others are still asking meanwhile. */
const NOTIFIED_TIME = ACTIVE_TIME / 2;
/** An idle process asks about one peer in this time, in case it has missed a notification. */
const IDLE_TIME_PER_PEER = 15_000;

/** Only the hosts are refs. A replacer function would be called for every number of every lease. */
function textOf({ hosts, borrowed = [], ...rest }: PeerStatus): string {
  const plain = (shards: HostShards): unknown => ({ ...shards, host: String(shards.host) });
  return JSON.stringify([hosts.map(plain), borrowed.map(plain), rest]);
}

export class PeersActivity {
  private readonly clock: { now(): number };
  private changedAt: number;
  private askedAt = Number.NEGATIVE_INFINITY;
  private own = '';
  private notifiedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: { now(): number }) {
    this.clock = clock;
    this.changedAt = clock.now();
  }

  onChange(): void {
    this.changedAt = this.clock.now();
  }

  onStatus(before: PeerStatus | undefined, status: PeerStatus): void {
    if (before === undefined || textOf(before) !== textOf(status)) this.onChange();
  }

  /** Takes this process's status, and returns whether the others must be notified. */
  mustNotify(status: PeerStatus): boolean {
    const [text, now] = [textOf(status), this.clock.now()];
    if (text === this.own) return false;
    this.onChange();
    if (now - this.notifiedAt < NOTIFIED_TIME) return false;
    [this.own, this.notifiedAt] = [text, now];
    return true;
  }

  /** Makes a later round notify the others again. */
  onNotificationFailed(): void {
    this.own = '';
  }

  mustAsk(peers: number): boolean {
    const now = this.clock.now();
    if (now - this.changedAt > ACTIVE_TIME && now - this.askedAt < peers * IDLE_TIME_PER_PEER) return false;
    this.askedAt = now;
    return true;
  }
}
