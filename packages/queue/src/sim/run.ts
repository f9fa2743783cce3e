/** The state of one run of the queue simulation: its settings, and what its clients and consumers have seen. */
import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import type { DeadLetter, Message, QueueStats } from '../index.ts';
import type { Job } from './application.ts';

type Choose = (label: string, n: number) => number;

/** The deliveries of one job in one queue or subscription. */
export interface History {
  readonly source: string;
  readonly job: Job;
  readonly ids: Set<number>;
  successes: number;
  failures: number;
  /** The highest attempt, and the deliveries that followed a success. */
  attempt: number;
  repeats: number;
  isRequeued: boolean;
}

export interface Delivery extends Pick<Message<Job>, 'id' | 'attempt' | 'enqueuedAt'> {
  readonly history: History;
  readonly at: number;
  readonly earlierFailures: number;
}

/** One in this many saves to an external store fails, before or after it has committed. */
const FAILURE_ODDS = 16;

export class Run {
  /** Where clients send their jobs. The entity publishes them on the topic. */
  readonly target: 'queue' | 'topic' | 'entity';
  readonly hasWorker: boolean;
  readonly hasSecondConsumer: boolean;
  readonly concurrency: number;
  /** Stores outside the process, as a database would be. Without them, the process uses its disk. */
  readonly stores: Readonly<Record<'queues' | 'entities', EntityStore>> | undefined;
  /** The `sometimes` conditions that have held. */
  readonly reached: Set<string> = new Set();
  /** The scenario sets these. */
  crashWorker: () => boolean = () => false;
  drawFailure: Choose = () => 0;
  countOperation: () => void = () => {};

  lastNumber = 0;
  /** The ids of the acknowledged jobs, by number. An entity's job has none. */
  readonly acknowledged: Map<number, number | undefined> = new Map();
  /** The jobs whose only errors promised that they were not stored. */
  readonly rejected: Set<number> = new Set();
  readonly histories: Map<string, History> = new Map();
  readonly deliveries: Delivery[] = [];
  depthMax = 0;
  /** The state at the end of the run. */
  readonly final: { readonly stats: QueueStats; readonly dead: readonly DeadLetter<Job>[] }[] = [];

  constructor(choose: Choose) {
    this.target = (['queue', 'queue', 'queue', 'queue', 'topic', 'entity'] as const)[choose('target', 6)] ?? 'queue';
    this.hasWorker = choose('worker', 4) === 3;
    this.hasSecondConsumer = choose('second consumer', 2) === 1;
    this.concurrency = 1 + choose('concurrency', 4);
    const isOnDisk = choose('store', 6) === 5;
    this.stores = isOnDisk ? undefined : { queues: this.failingStore(), entities: this.failingStore() };
    this.reached
      .add(`a client uses the ${this.target}`)
      .add(isOnDisk ? 'the store is a directory' : 'the store is external');
  }

  onDelivery(source: string, { id, payload: job, attempt, enqueuedAt }: Message<Job>, at: number): History {
    const key = `${source} ${job.number}`;
    const counts = { successes: 0, failures: 0, attempt: 0, repeats: 0 };
    const history = this.histories.get(key) ?? { source, job, ids: new Set(), isRequeued: false, ...counts };
    this.histories.set(key, history);
    this.deliveries.push({ history, id, attempt, enqueuedAt, at, earlierFailures: history.failures });
    history.ids.add(id);
    history.attempt = Math.max(history.attempt, attempt);
    if (history.successes > 0) history.repeats++;
    return history;
  }

  private failingStore(): EntityStore {
    const store = memoryStore();
    return {
      ...store,
      save: async (changes) => {
        const draw = this.drawFailure('failed save', 2 * FAILURE_ODDS);
        const fenced = draw === 1 ? [] : await store.save(changes);
        if (draw !== 1 && draw !== 2) return fenced;
        throw new Error('The connection to the store was lost.');
      },
    };
  }
}
