/**
 * Collects the replies to requests that change no key, and decides when to stop waiting for a slow replica.
 *
 * The wait is measured from the first reply and grows with that reply's latency. A busy client or a busy store therefore
 * causes no retries, which would only add load. A reply that arrives after the wait is still delivered.
 */
import type { NodeId } from '@troupe/protocol';
import type { DirectReply, DirectRequest } from '../messages/direct-requests.ts';
import type { DhtClientHost } from './client.ts';
import type { DirectHost } from './direct-path.ts';

export type Timers = Pick<DhtClientHost, 'now' | 'after'>;

export type Replies = ReadonlyMap<NodeId, DirectReply>;

interface Gathering {
  deadline: number;
  /** The members whose requests are in flight. */
  readonly waiting: NodeId[];
  readonly finish: () => void;
}

/** If no member replies, the wait is this many times `retryTicks`. */
const FIRST_REPLY_PERIODS = 4;

export class Gatherer {
  /** The members with a request in flight whose wait is over. A member occurs once for each such request. */
  readonly overdue: NodeId[] = [];
  readonly #timers: Timers;
  readonly #retryTicks: number;
  readonly #send: DirectHost['send'];
  /** One timer serves them all. */
  readonly #active: Gathering[] = [];
  #hasTimer = false;

  constructor(timers: Timers, retryTicks: number, send: DirectHost['send']) {
    this.#timers = timers;
    this.#retryTicks = retryTicks;
    this.#send = send;
  }

  /**
   * Sends the requests, and calls `done` once, when all have finished or the wait is over.
   *
   * @param extraTicks lengthens the wait, for data that is in transit
   * @param onLate is called after each reply that follows `done`
   */
  gather(
    requests: ReadonlyMap<NodeId, DirectRequest>,
    extraTicks: number,
    done: (replies: Replies) => void,
    onLate?: (replies: Replies) => void,
  ): void {
    const replies = new Map<NodeId, DirectReply>();
    if (requests.size === 0) return this.#timers.after(0, () => done(replies));
    const startedAt = this.#timers.now();
    const waiting: NodeId[] = [];
    let isOver = false;
    const gathering: Gathering = {
      deadline: startedAt + FIRST_REPLY_PERIODS * this.#retryTicks + extraTicks,
      waiting,
      finish: () => {
        isOver = true;
        remove(this.#active, gathering);
        for (const member of waiting) this.overdue.push(member);
        done(replies);
      },
    };
    this.#active.push(gathering);
    if (!this.#hasTimer) this.#watch(startedAt, this.#retryTicks);
    for (const [member, request] of requests) {
      waiting.push(member);
      this.#send(member, request, (outcome) => {
        const isReply = typeof outcome !== 'string';
        if (isReply) replies.set(member, outcome);
        remove(isOver ? this.overdue : waiting, member);
        if (isOver) onLate?.(replies);
        else if (waiting.length === 0) gathering.finish();
        else if (isReply && replies.size === 1) {
          const now = this.#timers.now();
          gathering.deadline = now + this.#retryTicks + (now - startedAt) + extraTicks;
        }
      });
    }
  }

  /** The timer runs for at most `retryTicks`, so it never misses a deadline that is set while it runs. */
  #watch(from: number, ticks: number): void {
    this.#hasTimer = true;
    this.#timers.after(ticks, () => {
      // The host may end a timer early when it stops. The time then counts as having passed.
      const now = Math.max(this.#timers.now(), from + ticks);
      for (const gathering of this.#active.filter(({ deadline }) => deadline <= now)) gathering.finish();
      this.#hasTimer = false;
      if (this.#active.length === 0) return;
      this.#watch(now, Math.min(this.#retryTicks, ...this.#active.map(({ deadline }) => Math.max(1, deadline - now))));
    });
  }
}

function remove<T>(list: T[], item: T): void {
  list[list.indexOf(item)] = list[list.length - 1] as T;
  list.pop();
}
