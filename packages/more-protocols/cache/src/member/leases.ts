/**
 * A load needs a lease from the key's primary, and any write of the key revokes it. This allows one load for each key, and
 * keeps a slow load from overwriting a newer value (Nishtala et al., Scaling Memcache at Facebook, §3.2.1).
 *
 * After `loadTimeout`, another loader joins the same lease. The first value to arrive is stored.
 */

import { assert } from '@troupe/protocol';

/** How long a lease stays valid after `loadTimeout`. It bounds the memory of loads that never end. @units milliseconds */
const LATE_LOAD_MAX = 600_000;

interface Lease {
  readonly id: string;
  /** The latest loader. */
  loader: string;
  /** Until this time, other callers wait for that loader. */
  busyUntil: number;
  /** The number of loads that have not ended. */
  running: number;
}

export class Leases {
  readonly #byKey = new Map<string, Lease>();

  /** Returns the id of the lease, or undefined if the caller must wait. The first loader's id becomes that of the lease. */
  acquire(key: string, loader: string, now: number, loadTimeout: number): string | undefined {
    const lease = this.#byKey.get(key) ?? { id: loader, loader: '', busyUntil: now, running: 0 };
    if (lease.loader === loader) return lease.id;
    if (lease.busyUntil > now) return undefined;
    this.#byKey.set(key, lease);
    lease.loader = loader;
    lease.busyUntil = now + loadTimeout;
    lease.running++;
    return lease.id;
  }

  /** Ends one load. Returns false if its lease was revoked. */
  release(key: string, id: string, loader: string, now: number): boolean {
    const lease = this.#byKey.get(key);
    if (lease?.id !== id) return false;
    assert(lease.running > 0, 'a lease to have a running load');
    if (--lease.running === 0) this.#byKey.delete(key);
    else if (lease.loader === loader) lease.busyUntil = now;
    return true;
  }

  revoke(key: string): void {
    this.#byKey.delete(key);
  }

  revokeAll(matches: (key: string) => boolean): void {
    for (const key of this.#byKey.keys()) if (matches(key)) this.#byKey.delete(key);
  }

  sweep(now: number): void {
    for (const [key, { busyUntil }] of this.#byKey) if (busyUntil + LATE_LOAD_MAX <= now) this.#byKey.delete(key);
  }
}
