import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import type { DeadLetter, DeliveredMessage, QueueStats } from '@troupe/queue';
import type { Job } from './application.ts';

type Choose = (label: string, n: number) => number;

/** The deliveries of one job in one queue or subscription. */
export interface History {
  readonly source: string;
  readonly job: Job;
  readonly uniqueIds: Set<string>;
  successes: number;
  failures: number;
  /** The highest attempt, and the deliveries that followed a success. */
  attempt: number;
  repeats: number;
  isRequeued: boolean;
  wasPostponed?: true;
}

export interface Delivery extends Pick<DeliveredMessage<Job>, 'id' | 'attempt' | 'enqueuedAt'> {
  readonly history: History;
  readonly at: number;
  readonly earlierFailures: number;
  /** Its position among the messages of its ordering key. A requeued message is the last. */
  readonly order: number;
  /** The operator's call that should have prevented it. */
  readonly despite: 'pause' | 'removal' | undefined;
}

/** One in this many saves to an external store fails, before or after it has committed. */
const FAILURE_ODDS = 16;

export class Run {
  /** Where clients send their jobs. The entity publishes them on the topic. */
  readonly target: 'queue' | 'topic' | 'entity';
  readonly hasWorker: boolean;
  readonly hasSecondConsumer: boolean;
  readonly hasPriorities: boolean;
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
  /** The queue or subscription that the operator works on. The next four fields are about it. */
  readonly operated: string;
  /** The jobs that may have been cancelled or purged, and those that certainly were. */
  readonly mayBeRemoved: Set<number> = new Set();
  readonly removed: Set<number> = new Set();
  /** During a pause, the number of the last job that was sent before it. */
  pausedAfter: number = Infinity;
  /** The jobs of the bursts in progress. A removal frees a job's id, so its producer's repeat would enqueue it again. */
  readonly mayBeRepeated: Set<number> = new Set();
  /** While it is set, no burst begins. */
  isPurging = false;
  rejectedWithoutFaults: Job | undefined = undefined;
  releasedTogether: readonly Job[] = [];
  /** The times at which a schedule has enqueued. */
  ticks: { readonly overlap: string; readonly seconds: readonly number[] } | undefined = undefined;
  /** The state at the end of the run. */
  readonly final: { readonly stats: QueueStats; readonly dead: readonly DeadLetter<Job>[] }[] = [];

  constructor(choose: Choose) {
    this.target = (['queue', 'queue', 'queue', 'queue', 'topic', 'entity'] as const)[choose('target', 6)] ?? 'queue';
    this.hasWorker = choose('worker', 4) === 3;
    this.hasSecondConsumer = choose('second consumer', 2) === 1;
    this.hasPriorities = choose('priorities', 3) === 2;
    this.operated = this.target === 'queue' ? 'Jobs' : 'Events/x';
    this.concurrency = [8, 8, 8, 4, 2, 1][choose('concurrency', 6)] ?? 8;
    const isOnDisk = choose('store', 6) === 5;
    this.stores = isOnDisk ? undefined : { queues: this.failingStore(), entities: this.failingStore() };
    this.reached
      .add(`a client uses the ${this.target}`)
      .add(isOnDisk ? 'the store is a directory' : 'the store is external');
  }

  onDelivery(
    source: string,
    { id, uniqueId, payload: job, attempt, enqueuedAt }: DeliveredMessage<Job>,
    at: number,
  ): History {
    const key = `${source} ${job.number}`;
    const counts = { successes: 0, failures: 0, attempt: 0, repeats: 0 };
    const history = this.histories.get(key) ?? { source, job, uniqueIds: new Set(), isRequeued: false, ...counts };
    this.histories.set(key, history);
    const ban = this.removed.has(job.number) ? 'removal' : job.number > this.pausedAfter ? 'pause' : undefined;
    const [order, despite] = [history.isRequeued ? Infinity : id, source === this.operated ? ban : undefined] as const;
    this.deliveries.push({ history, id, attempt, enqueuedAt, at, order, despite, earlierFailures: history.failures });
    history.uniqueIds.add(uniqueId);
    history.attempt = Math.max(history.attempt, attempt);
    if (history.successes > 0) history.repeats++;
    return history;
  }

  private failingStore(): EntityStore {
    const store = memoryStore();
    return {
      ...store,
      storeId: 'external',
      save: async (changes) => {
        const draw = this.drawFailure('failed save', 2 * FAILURE_ODDS);
        const fenced = draw === 1 ? [] : await store.save(changes);
        if (draw !== 1 && draw !== 2) return fenced;
        throw new Error('The connection to the store was lost.');
      },
    };
  }
}
