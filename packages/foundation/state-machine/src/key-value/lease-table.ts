/** Leases, which expire by log time, and the keys attached to them. */
import type { Ticks } from '@troupe/protocol';
import type { KeyValueAnswer } from './key-value-types.ts';

export interface Lease {
  readonly id: number;
  readonly ticks: Ticks;
  expiresAt: Ticks;
  readonly keys: Set<string>;
}

const NONE: readonly Lease[] = [];
const NO_IDS: readonly number[] = [];

/** Returns the lease of each entry in an answer that has one. */
export function leasesIn(answer: KeyValueAnswer): readonly number[] {
  if (answer.kind === 'range') return answer.entries.flatMap(({ lease }) => lease ?? []);
  const lease = answer.kind === 'entry' ? answer.entry?.lease : undefined;
  return typeof lease === 'number' ? [lease] : NO_IDS;
}

/** @internal */
export class LeaseTable {
  private readonly leases = new Map<number, Lease>();
  /** The id of the last lease granted. */
  granted = 0;
  /** No lease expires before this time. It is exact after a scan, and may be too early after a renewal. */
  private nextEnd = Number.POSITIVE_INFINITY;

  get size(): number {
    return this.leases.size;
  }

  get(id: number): Lease | undefined {
    return this.leases.get(id);
  }

  /** Returns all leases, sorted by id. */
  all(): readonly Lease[] {
    return [...this.leases.values()].sort((a, b) => a.id - b.id);
  }

  /** @returns the new lease's id */
  grant(ticks: Ticks, expiresAt: Ticks): number {
    this.add(++this.granted, ticks, expiresAt);
    return this.granted;
  }

  add(id: number, ticks: Ticks, expiresAt: Ticks): void {
    this.leases.set(id, { id, ticks, expiresAt, keys: new Set() });
    this.nextEnd = Math.min(this.nextEnd, expiresAt);
  }

  delete(id: number): void {
    this.leases.delete(id);
  }

  /** Returns the leases that expired before `time`, in order of expiry. The caller deletes them. */
  endedBefore(time: Ticks): readonly Lease[] {
    if (time <= this.nextEnd) return NONE;
    const ended: Lease[] = [];
    this.nextEnd = Number.POSITIVE_INFINITY;
    for (const lease of this.leases.values()) {
      if (lease.expiresAt < time) ended.push(lease);
      else this.nextEnd = Math.min(this.nextEnd, lease.expiresAt);
    }
    return ended.sort((a, b) => a.expiresAt - b.expiresAt || a.id - b.id);
  }
}
