import { hashKey, rendezvousScorer } from '@troupe/hash-ring';
import type { NodeId } from '@troupe/protocol';
import { membershipError } from './errors.ts';
import type { Member } from './member.ts';

/** Selects a member. */
export interface PickOptions {
  /** Considers only members with this role. */
  readonly role?: string | undefined;
  /** Sends equal keys to the same member while it is active. Without a key, members take turns. */
  readonly key?: string | undefined;
}

/** The statistics of one member, since the balancer first saw it active. */
export interface Availability {
  /** Requests that have completed or failed. */
  readonly requests: number;
  readonly successes: number;
  /** The total time for which the member was active. */
  readonly uptime: number;
  /** `uptime` as a fraction of the observed time. Time after a graceful leave is not counted. */
  readonly uptimeRatio: number;
  /** The time of the latest failed request or detected failure. */
  readonly lastFailure: number | null;
}

interface Tracked {
  member: Member;
  readonly hash: number;
  updatedAt: number;
  uptime: number;
  observed: number;
  requests: number;
  successes: number;
  lastFailure: number | null;
}

/**
 * Spreads requests over the active members of a view, and keeps availability statistics. The caller supplies the time.
 * Keys are placed by rendezvous hashing, as in the actors' consistent-hash router.
 */
export class LoadBalancer {
  readonly #tracked = new Map<string, Tracked>();
  #active: readonly Tracked[] = [];
  /** By role, so that requests for one role do not skew the rotation of another. */
  readonly #turns = new Map<string | undefined, number>();

  /** Takes the members of a new view. */
  update(members: readonly Member[], now: number): void {
    const active: Tracked[] = [];
    for (const member of members) {
      const tracked =
        this.#tracked.get(member.id) ?? (member.status === 'active' ? this.#track(member, now) : undefined);
      if (tracked === undefined) continue;
      accrue(tracked, now);
      if (member.status === 'failed' && tracked.member.status !== 'failed') tracked.lastFailure = now;
      tracked.member = member;
      if (member.status === 'active') active.push(tracked);
    }
    this.#active = active;
  }

  /** Returns an active member. @throws TROUPE_MEMBERSHIP_UNAVAILABLE if there is none */
  pick({ role, key }: PickOptions = {}): Member {
    const candidates = role === undefined ? this.#active : this.#active.filter(({ member }) => member.role === role);
    if (candidates.length === 0) {
      const which = role === undefined ? 'no member' : `no member with the role '${role}'`;
      throw membershipError('TROUPE_MEMBERSHIP_UNAVAILABLE', `Cannot pick a member: ${which} is active.`, { role });
    }
    if (key !== undefined) {
      const score = rendezvousScorer(key);
      return candidates.reduce((best, next) => (score(next.hash) > score(best.hash) ? next : best)).member;
    }
    const turn = (this.#turns.get(role) ?? 0) % candidates.length;
    this.#turns.set(role, turn + 1);
    return (candidates[turn] as Tracked).member;
  }

  /** Records the outcome of a request to a member that `pick` returned. */
  record(id: string, succeeded: boolean, now: number): void {
    const tracked = this.#tracked.get(id);
    if (tracked === undefined) return;
    tracked.requests++;
    if (succeeded) tracked.successes++;
    else tracked.lastFailure = now;
  }

  /** Returns the statistics of each member that has been active. */
  availability(now: number): Map<string, Availability> {
    const all = new Map<NodeId, Availability>();
    for (const tracked of this.#tracked.values()) {
      accrue(tracked, now);
      const { member, requests, successes, uptime, observed, lastFailure } = tracked;
      all.set(member.id, {
        requests,
        successes,
        uptime,
        uptimeRatio: observed > 0 ? uptime / observed : 1,
        lastFailure,
      });
    }
    return all;
  }

  #track(member: Member, now: number): Tracked {
    const counters = { uptime: 0, observed: 0, requests: 0, successes: 0, lastFailure: null };
    const tracked = { member, hash: hashKey(member.id), updatedAt: now, ...counters };
    this.#tracked.set(member.id, tracked);
    return tracked;
  }
}

function accrue(tracked: Tracked, now: number): void {
  const elapsed = now - tracked.updatedAt;
  tracked.updatedAt = now;
  if (tracked.member.status !== 'left') tracked.observed += elapsed;
  if (tracked.member.status === 'active') tracked.uptime += elapsed;
}
