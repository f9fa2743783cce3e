/**
 * Keeps the keys of ended leases out of linearizable reads. A lease ends at the first command after its time, and an idle
 * group has none. So a read that finds a leased key commits a `pass-time` command, unless a recent one shows that the
 * lease cannot have ended yet.
 */
import type { RequestOptions } from '@troupe/service-kit';
import type { KeyValueAnswer, KeyValueResult } from '@troupe/state-machine';
import { LEASE_PARTS } from './held-lease.ts';

/** How long the log time of a command predicts later ones. @units milliseconds */
const PREDICTION_MILLISECONDS = 2_500;

/** What `LeaseReads` needs from its store. */
export interface LeaseHost {
  now(): number;
  tickMilliseconds(): number;
  /** Commits a `pass-time` command. Resolves with undefined if the group takes no more commands. */
  propose(options?: RequestOptions): Promise<KeyValueResult | undefined>;
}

export class LeaseReads {
  readonly #host: LeaseHost;
  /** The log time of the last `pass-time` command, and when it was sent. */
  #last: { readonly time: number; readonly sentAt: number } | undefined;

  constructor(host: LeaseHost) {
    this.#host = host;
  }

  /** Ends the leases whose time is over. Returns the log time, if the machine reports it. */
  async passTime(options?: RequestOptions): Promise<number | undefined> {
    const sentAt = this.#host.now();
    const result = await this.#host.propose(options);
    const time = result?.kind === 'time-passed' ? result.time : undefined;
    if (time !== undefined) this.#last = { time, sentAt };
    return time;
  }

  /** Whether the leases in an answer have not ended yet. If not, time has passed, and the caller must read again. */
  async areLive(answer: KeyValueAnswer, options: RequestOptions): Promise<boolean> {
    const { leasesEnd = -Infinity } = answer as { readonly leasesEnd?: number };
    return this.#latestTime() <= leasesEnd || ((await this.passTime(options)) ?? Infinity) <= leasesEnd;
  }

  /** Returns an upper bound of the log time. It allows for the same clock drift as a held lease. */
  #latestTime(): number {
    const elapsed = this.#host.now() - (this.#last?.sentAt ?? -Infinity);
    if (this.#last === undefined || elapsed > PREDICTION_MILLISECONDS) return Infinity;
    return this.#last.time + Math.ceil(elapsed / LEASE_PARTS.loss / this.#host.tickMilliseconds());
  }
}
