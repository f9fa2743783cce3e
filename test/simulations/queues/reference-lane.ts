/** The reference implementation of one queue or subscription, with its leases. All times are in queue time. */
import type { MessageState, Subscription } from '@troupe/queue';
import {
  DELIVERIES_MAX,
  type Exchange,
  MOVES_MAX,
  type Outcome,
} from '../../../packages/applications/queue/src/lanes/dispatch.ts';

export const SUSPECT_DELAY = 3_000;
export const SUSPECT_CRASHES = 2;
export const CRASHES_MAX = 4;

export interface Submitted {
  readonly id: number;
  readonly payload: string;
  readonly key: string | undefined;
  readonly priority: number;
  readonly hasContext: boolean;
  readonly enqueuedAt: number;
  dueAt: number;
}

export interface Message extends Submitted {
  state: MessageState;
  attempts: number;
  crashes: number;
  deferrals: number;
  /** When it became ready. The order of the messages that one call has moved together is not specified. */
  turn: number;
  /** A cancelled message holds its ordering key until the queue deletes it. */
  isCancelled: boolean;
  error?: string | undefined;
}

export interface Lease extends Pick<Exchange, 'thread' | 'incarnation'> {
  readonly messages: Map<number, Message>;
  readonly duration: number;
  expiresAt: number;
  canExtend: boolean;
}

interface Grant {
  readonly earliest: number;
  readonly latest: number;
}

export const isSuspect = ({ crashes }: Message): boolean => crashes >= SUSPECT_CRASHES;

export const byDelivery = (a: Message, b: Message): number =>
  a.priority - b.priority || (a.priority === 0 ? a.turn - b.turn : a.id - b.id);

export class ReferenceLane {
  source: Subscription<string>;
  /** In the order in which they were added. */
  readonly messages: Set<Message> = new Set();
  readonly leases: Map<number, Lease> = new Map();
  /** A consumer may still be woken when a cancelled message would have been due. */
  readonly cancelledTimes: Set<number> = new Set();
  /** For each recent delivery, the bounds on the time until which the rate limit counts it. */
  grants: Grant[] = [];
  now = 0;
  turn = 0;
  completed = 0;
  retried = 0;
  isPaused = false;

  constructor(source: Subscription<string>) {
    this.source = source;
  }

  get tombstones(): Message[] {
    return [...this.messages].filter(({ isCancelled, state }) => isCancelled && state !== 'active');
  }

  get depth(): number {
    return this.inState('ready', 'active', 'delayed', 'blocked').length;
  }

  inState(...states: MessageState[]): Message[] {
    return [...this.messages].filter(
      ({ state, isCancelled }) => states.includes(state) && (!isCancelled || state === 'active'),
    );
  }

  /** Returns the delayed messages that are suspects, or the others, earliest first. */
  timed(suspects: boolean): Message[] {
    return this.inState('delayed')
      .filter((each) => isSuspect(each) === suspects)
      .sort((a, b) => a.dueAt - b.dueAt || a.id - b.id);
  }

  add(submitted: Submitted, error?: string): void {
    const counts = { attempts: 0, crashes: 0, deferrals: 0, turn: ++this.turn };
    const message: Message = { ...submitted, ...counts, state: error ? 'dead' : 'blocked', isCancelled: false, error };
    this.messages.add(message);
    if (error === undefined && message.key === undefined) this.#schedule(message);
    else this.#unblock(message);
  }

  delete(message: Message): void {
    this.messages.delete(message);
    this.#unblock(message);
  }

  cancel(message: Message): void {
    const { state, priority, dueAt } = message;
    message.isCancelled = true;
    this.cancelledTimes.add(dueAt);
    if (state === 'dead' || state === 'delayed' || (state === 'ready' && priority !== 0)) this.delete(message);
  }

  /** Applies all of an exchange but its deliveries, and returns the messages that the consumer still has. */
  settle({ consumer, completed, outcomes, kept }: Exchange): Map<number, Message> {
    const held = this.leases.get(consumer)?.messages ?? new Map<number, Message>();
    this.leases.delete(consumer);
    for (const outcome of [...completed.map((position) => ({ position, error: undefined })), ...outcomes]) {
      const message = held.get(outcome.position);
      if (held.delete(outcome.position)) this.#end(message as Message, outcome);
    }
    for (const [position, message] of [...held].filter(([each]) => !kept.includes(each)).slice(0, MOVES_MAX.value)) {
      held.delete(position);
      if (message.isCancelled) this.delete(message);
      else this.#schedule(message);
    }
    this.recover((lease) => lease.expiresAt <= this.now, MOVES_MAX.value);
    for (const message of this.timed(false).slice(0, DELIVERIES_MAX.value)) {
      this.turn++;
      this.#schedule(message);
    }
    return held;
  }

  /** Takes messages from consumers that count as crashed, and returns their number. */
  recover(isLost: (lease: Lease, message: Message) => boolean, limit: number = Infinity): number {
    let count = 0;
    for (const [consumer, lease] of this.leases)
      for (const [position, message] of lease.messages) {
        if (count >= limit || !isLost(lease, message)) continue;
        count++;
        lease.messages.delete(position);
        if (lease.messages.size === 0) this.leases.delete(consumer);
        if (message.isCancelled) this.delete(message);
        else if (++message.crashes === CRASHES_MAX) this.#bury(message, 'TROUPE_QUEUE_CONSUMER_CRASHED');
        else this.#retry(message, this.#backoff(message.crashes));
      }
    return count;
  }

  /** The rate limit counts a delivery for one period, or a little longer. */
  get newGrant(): Grant {
    const { per = 0 } = this.source.settings.rateLimit ?? {};
    return { earliest: this.now + per, latest: this.now + 1.25 * per };
  }

  /** Forgets the expired grants, and returns the bounds on the deliveries that the rate limit allows now. */
  allowance(): { readonly least: number; readonly most: number } {
    const [{ now, newGrant }, { max = Infinity } = {}] = [this, this.source.settings.rateLimit];
    this.grants = this.grants
      .map(({ earliest, latest }) => ({
        earliest: earliest > now ? Math.min(earliest, newGrant.earliest) : -Infinity,
        latest: Math.min(latest, newGrant.latest),
      }))
      .filter(({ latest }) => latest > now);
    return { least: max - this.grants.length, most: max - this.grants.filter(({ earliest }) => earliest > now).length };
  }

  /** Returns when a delay, or the lease of another consumer, ends. */
  nextDue(consumer: number): number {
    const hasSuspect = this.leases.get(consumer)?.messages.values().some(isSuspect);
    const delayed = this.inState('delayed').filter((each) => !hasSuspect || !isSuspect(each));
    const others = [...this.leases].filter(([owner]) => owner !== consumer);
    return Math.min(...delayed.map(({ dueAt }) => dueAt), ...others.map(([, { expiresAt }]) => expiresAt));
  }

  #end(message: Message, outcome: Outcome): void {
    message.crashes = 0;
    if (outcome.error === undefined) this.completed++;
    if (outcome.error === undefined || message.isCancelled) this.delete(message);
    else if (outcome.isDeferral) {
      message.deferrals++;
      this.#retry(message, outcome.delay ?? Math.min(30_000, 500 * 2 ** message.deferrals));
    } else if (++message.attempts >= this.source.settings.retry.attempts || outcome.isFinal)
      this.#bury(message, outcome.error.code);
    else this.#retry(message, outcome.delay ?? this.#backoff(message.attempts));
  }

  #backoff(failures: number): number {
    const { min, max } = this.source.settings.retry.backoff;
    return Math.min(max, min * 2 ** (failures - 1));
  }

  #retry(message: Message, delay: number): void {
    this.retried++;
    message.dueAt = this.now + delay;
    this.#schedule(message);
  }

  #bury(message: Message, error: string | undefined): void {
    this.#unblock(Object.assign(message, { state: 'dead', error }));
  }

  #schedule(message: Message): void {
    message.state = !message.isCancelled && (isSuspect(message) || message.dueAt > this.now) ? 'delayed' : 'ready';
    message.turn = this.turn;
  }

  #unblock({ key }: Message): void {
    const next = this.messages.values().find((each) => each.key === key && each.state !== 'dead');
    if (next?.state === 'blocked') this.#schedule(next);
  }
}
