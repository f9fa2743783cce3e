/** The queue and the topic of the model, and the reference implementation of one queue or subscription. */
import { defineEntity, type EntityDefinition } from '@troupe/entity';
import * as queue from '@troupe/queue';
import { HALF_ROUND, ROUND } from './part.ts';

/** What the handler does in one delivery. After the listed ones, it succeeds. */
export type Behavior = 'fail' | 'reject' | 'retry now' | 'postpone' | 'hang';

export interface Job {
  readonly number: number;
  readonly behaviors: readonly Behavior[];
  readonly padding: string;
}

export interface Submission {
  readonly isTopic: boolean;
  readonly job: Job;
  readonly options: queue.MessageOptions;
}

export const ATTEMPTS = 2;
export const DEDUPLICATION_WINDOW: number = ROUND + HALF_ROUND;
const DELIVERY = {
  retry: { attempts: ATTEMPTS, backoff: { min: HALF_ROUND, max: HALF_ROUND, jitter: 0 } },
  timeout: 4_000,
  lease: 1_500,
};

export const Jobs: queue.QueueDefinition<Job> = queue.defineQueue<Job>(import.meta, 'Jobs', {
  ...DELIVERY,
  deduplicationWindow: DEDUPLICATION_WINDOW,
});
export const Events: queue.DurableTopic<Job> = queue.defineDurableTopic<Job>(import.meta, 'Events', {
  subscriptions: { x: DELIVERY, y: DELIVERY },
  deduplicationWindow: DEDUPLICATION_WINDOW,
});

export const Producer: EntityDefinition<{ submit(all: readonly Submission[]): void }> = defineEntity(
  import.meta,
  'Producer',
  {
    init: () => ({}),
    on: {
      submit(_state, all: readonly Submission[], ctx) {
        for (const { isTopic, job, options } of all)
          if (isTopic) queue.publish(ctx, Events, job, options);
          else queue.enqueue(ctx, Jobs, job, options);
      },
    },
  },
);

export interface Message {
  readonly job: Job;
  readonly key: string | undefined;
  readonly priority: number;
  /** The middle of the round in which its delay ends, or 0. */
  dueAt: number;
  attempts: number;
  deliveries: number;
  isActive: boolean;
  /** Whether it has been ready since it was added. Only the order of such messages is specified. */
  isInOrder: boolean;
  /** The error of a dead letter. */
  error: string | undefined;
}

export class ReferenceQueue {
  readonly source: queue.Subscription<Job>;
  /** In the order in which they were added. */
  readonly messages: Set<Message> = new Set();
  /** A cancelled message can hold its ordering key until a consumer has passed it. */
  #tombstones: { readonly key: string; readonly ahead: readonly Message[] }[] = [];
  isPaused = false;
  completed = 0;
  retried = 0;
  /** The middle of the last round that has ended. */
  time = 0;

  constructor(source: queue.Subscription<Job>) {
    this.source = source;
  }

  add(fields: Pick<Message, 'job' | 'key' | 'priority' | 'dueAt' | 'error'> & Partial<Message>): Message {
    const message = { deliveries: 0, ...fields, attempts: 0, isActive: false, isInOrder: false };
    this.messages.add(message);
    message.isInOrder = this.stateOf(message) === 'ready' && !this.#mayBeHeld(message);
    return message;
  }

  cancel(message: Message): void {
    const { key, error } = message;
    const chain = [...this.messages].filter((each) => each.key === key);
    const ahead = error === undefined ? chain.slice(0, chain.indexOf(message)) : [];
    this.messages.delete(message);
    if (key !== undefined) this.#tombstones.push({ key, ahead });
  }

  /** Idle consumers have passed every cancelled message, unless an earlier message of its key still blocks it. */
  passTombstones(): void {
    const isLive = (message: Message): boolean => this.messages.has(message) && message.error === undefined;
    this.#tombstones = this.#tombstones.filter(({ ahead }) => ahead.some(isLive));
  }

  #mayBeHeld(message: Message): boolean {
    return this.#tombstones.some(({ key, ahead }) => key === message.key && !ahead.includes(message));
  }

  stateOf(message: Message): queue.MessageState {
    if (message.error !== undefined) return 'dead';
    if (message.isActive) return 'active';
    const isAhead = ({ key, error }: Message): boolean => key === message.key && error === undefined;
    if (message.key !== undefined && this.messages.values().find(isAhead) !== message) return 'blocked';
    return message.dueAt > this.time ? 'delayed' : 'ready';
  }

  inState(...states: queue.MessageState[]): Message[] {
    return [...this.messages].filter((message) => states.includes(this.stateOf(message)));
  }

  /** Whether a queue may report this state. It moves a message only when a consumer asks. */
  allows(message: Message, state: string): boolean {
    const exact = this.stateOf(message);
    if (exact !== 'ready' && exact !== 'delayed') return state === exact;
    return (
      state === exact || (state === 'delayed' && message.dueAt > 0) || (state === 'blocked' && this.#mayBeHeld(message))
    );
  }

  /** Ends a delivery. @param retryAt When a backoff that begins now ends. */
  settle(message: Message, behavior: Behavior | undefined, error: string, retryAt: number): void {
    message.isActive = false;
    if (behavior === undefined) {
      this.messages.delete(message);
      this.completed++;
    } else if (behavior !== 'postpone' && (++message.attempts >= ATTEMPTS || behavior === 'reject'))
      message.error = error;
    else {
      message.dueAt = behavior === 'retry now' ? 0 : retryAt;
      this.retried++;
    }
  }
}
