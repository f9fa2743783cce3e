/** What each user, and all users together, may take of one gateway. */

import { assert } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import { webError } from '../errors.ts';
import type { Limits } from './options.ts';

/** The memory that a call takes besides its body, in bytes. */
const CALL_OVERHEAD = 2_048;
/** The updates that sessions keep for their clients, in bytes. */
const BUFFERED_MAX = { total: 2 ** 26, user: 2 ** 24 } as const;

export class Quotas {
  readonly buffered: BufferedBytes = new BufferedBytes();
  readonly streams: StreamQuota;
  readonly waiting: WaitingBytes;
  readonly rate: CallRate;

  constructor(host: ClientHost, limits: Limits) {
    this.streams = new StreamQuota(limits);
    this.waiting = new WaitingBytes(limits);
    this.rate = new CallRate(host, limits.callsPerSecond);
  }
}

class Usage {
  total = 0;
  readonly #byUser = new Map<string, number>();

  of(userId: string): number {
    return this.#byUser.get(userId) ?? 0;
  }

  /** Returns the user's new amount. */
  add(userId: string, amount: number): number {
    const own = this.of(userId) + amount;
    assert(own >= 0, 'a user to release no more than was taken');
    this.total += amount;
    if (own === 0) this.#byUser.delete(userId);
    else this.#byUser.set(userId, own);
    return own;
  }
}

export class BufferedBytes {
  /** The bytes that are counted again for each further follower of a log, but are in memory once. */
  shared = 0;
  onExceeded: () => void = () => {};
  readonly #usage = new Usage();

  /** The share of the user's budget or of the gateway's that is in use, whichever is larger. */
  load(userId: string, own: number = this.#usage.of(userId)): number {
    return Math.max(own / BUFFERED_MAX.user, (this.#usage.total - this.shared) / BUFFERED_MAX.total);
  }

  /** Returns the new load. */
  add(userId: string, bytes: number): number {
    const load = this.load(userId, this.#usage.add(userId, bytes));
    if (bytes > 0 && load > 1) this.onExceeded();
    return load;
  }
}

const tooManyStreams = (max: number): Error =>
  webError('TROUPE_WEB_OVERLOADED', `A user can have at most ${max} open streams. Close some.`);

export class StreamQuota {
  /** Ends a session that has lost its connection, of this user or of any. Returns whether there was one. */
  reclaim: (userId?: string) => boolean = () => false;
  readonly #limits: Limits;
  readonly #usage = new Usage();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Returns the function that releases the stream. @throws TROUPE_WEB_OVERLOADED */
  take(userId: string): () => void {
    const { streams, streamsPerUser } = this.#limits;
    while (this.#usage.of(userId) >= streamsPerUser) if (!this.reclaim(userId)) throw tooManyStreams(streamsPerUser);
    while (this.#usage.total >= streams)
      if (!this.reclaim())
        throw webError('TROUPE_WEB_OVERLOADED', 'The gateway has too many open streams. Try again later.');
    this.#usage.add(userId, 1);
    return () => this.#usage.add(userId, -1);
  }
}

/** The share of one call. */
export interface Reservation {
  /** Returns whether a body of this size fits, and counts it if so. */
  tryGrowTo(bytes: number): boolean;
  /** @throws TROUPE_WEB_OVERLOADED */
  growTo(bytes: number): void;
  release(): void;
}

export class WaitingBytes {
  readonly #limits: Limits;
  readonly #usage = new Usage();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  reserve(userId: string): Reservation {
    const { waitingBytes, waitingBytesPerUser } = this.#limits;
    const usage = this.#usage;
    let taken = 0;
    const tryGrowTo = (bytes: number): boolean => {
      const more = Math.max(0, CALL_OVERHEAD + bytes - taken);
      // A call that is alone always fits, so that none is rejected for ever.
      const fits = (used: number, max: number): boolean => more === 0 || used === taken || used + more <= max;
      if (!fits(usage.of(userId), waitingBytesPerUser) || !fits(usage.total, waitingBytes)) return false;
      usage.add(userId, more);
      taken += more;
      return true;
    };
    return {
      tryGrowTo,
      growTo(bytes) {
        if (!tryGrowTo(bytes))
          throw webError('TROUPE_WEB_OVERLOADED', 'Too many calls are waiting for an answer. Try again later.');
      },
      release() {
        usage.add(userId, -taken);
        taken = 0;
      },
    };
  }
}

/** A token bucket for each user, which holds the calls of one second. */
export class CallRate {
  readonly #host: ClientHost;
  readonly #interval: number;
  /** When each bucket is full again. The least recently used is first. */
  readonly #fullAt = new Map<string, number>();

  constructor(host: ClientHost, callsPerSecond: number) {
    this.#host = host;
    this.#interval = 1_000 / callsPerSecond;
  }

  /** Takes a token and returns 0, or returns the milliseconds until there is one. */
  take(userId: string): number {
    if (this.#interval === 0) return 0;
    const now = this.#host.now();
    for (const [id, fullAt] of this.#fullAt) {
      if (fullAt > now) break;
      this.#fullAt.delete(id);
    }
    const debt = Math.max(0, (this.#fullAt.get(userId) ?? now) - now) + this.#interval;
    const wait = Math.round(debt - 1_000);
    if (wait > 0) return wait;
    this.#fullAt.delete(userId);
    this.#fullAt.set(userId, now + debt);
    return 0;
  }
}
