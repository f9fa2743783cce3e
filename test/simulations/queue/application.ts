/** The simulated application: a queue, a topic, an entity that publishes, and consumers on every thread. */
import { defineActor, type System } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import * as entity from '@troupe/entity';
import { isTroupeError } from '@troupe/protocol';
import * as queue from '@troupe/queue';
import { type ClientOwner, clientHost } from '@troupe/service-kit';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import type { Run } from './run.ts';

/** What a message makes its handler do. `fatal` ends a worker thread, and `stuck` never ends its first attempt. */
export type Behavior = 'quick' | 'slow' | 'flaky' | 'postponing' | 'failing' | 'rejected' | 'stuck' | 'fatal';

export interface Job {
  readonly number: number;
  readonly behavior: Behavior;
  readonly delay: number;
  /** The entity replaces the delay with a time. */
  readonly runAt?: number;
  readonly key: string | undefined;
  readonly priority: number;
  /** Makes some payloads too large to be stored with their message. */
  readonly padding: string;
}

export const MAX_DEPTH = 16;
export const ATTEMPTS = 3;
export const RATE_LIMIT = { max: 8, per: 320 } as const;
const DELIVERY = { retry: { attempts: ATTEMPTS, backoff: { min: 100, max: 200 } }, timeout: 3_000, lease: 6_000 };
/** Longer than the grace of a consumer. */
const SLOW = 600;

export const Jobs = queue.defineQueue<Job>(import.meta, 'Jobs', {
  ...DELIVERY,
  maxDepth: MAX_DEPTH,
  rateLimit: RATE_LIMIT,
});
export const Events = queue.defineDurableTopic<Job>(import.meta, 'Events', {
  subscriptions: { x: DELIVERY, y: DELIVERY },
});
/** The target of a schedule. It has no consumer. */
export const Ticks = queue.defineQueue<null>(import.meta, 'Ticks');

export const sourcesOf = ({ target }: Run): queue.Subscription<Job>[] =>
  target === 'queue' ? [Jobs] : ['x', 'y'].map(Events.subscription);

export const optionsOf = ({ number, delay, runAt, key, priority }: Job): queue.MessageOptions => ({
  deduplicationId: `job-${number}`,
  priority,
  ...(runAt === undefined ? { delay } : { runAt }),
  ...(key && { orderingKey: key }),
});

/** Publishes with its change. */
export const Ledger = entity.defineEntity(import.meta, 'Ledger', {
  init: () => ({ numbers: [] as number[] }),
  on: {
    record(state, job: Job, ctx) {
      if (state.numbers.includes(job.number)) return;
      state.numbers.push(job.number);
      const timed = { ...job, runAt: ctx.now() + job.delay };
      queue.publish(ctx, Events, timed, optionsOf(timed));
    },
  },
});

/** What the process offers to clients. */
export interface Application {
  readonly system: System;
  readonly queues: queue.Queues;
}

/** The run of each simulated process, for its code on worker threads. */
const runs = new WeakMap<object, Run>();

export const Worker = defineActor(import.meta, 'Worker', {
  init: () => ({}),
  hooks: {
    started: async (_state, ctx) => consume(ctx, await queue.attach(ctx)),
  },
  on: {},
});

export async function main({ observed: run }: SimulatedProcess<Run>): Promise<Application> {
  runs.set(currentProcess()?.launcher as object, run);
  // Random crashes add to those of a handler, and must not stop the only consumer permanently.
  const nodes = run.hasWorker ? [{ name: 'n1', restarts: 20 }] : 'inline';
  const system = await createSystem({ nodes, askTimeout: 2_000 });
  const storage = (name: 'queues' | 'entities') => run.stores?.[name] ?? { directory: name };
  const queues = await queue.start(system, { queues: [Jobs, Events, Ticks], storage: storage('queues') });
  if (run.target === 'entity') await entity.start(system, { entities: [Ledger], storage: storage('entities') });
  if (run.hasWorker) await system.spawn(Worker, undefined, { node: 'n1' });
  if (!run.hasWorker || run.hasSecondConsumer) consume(system, queues);
  return { system, queues };
}

function consume(owner: ClientOwner, queues: queue.Queues): void {
  const run = runs.get(currentProcess()?.launcher as object) as Run;
  const host = clientHost(owner);
  let hasCrashed = false;
  const aborted = (signal: AbortSignal): Promise<void> =>
    new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
  for (const source of sourcesOf(run)) {
    const handle = async (message: queue.DeliveredMessage<Job>): Promise<void> => {
      const { payload, attempt, signal } = message;
      const { behavior } = payload;
      const history = run.onDelivery(source.name, message, host.wall());
      void aborted(signal).then(() => {
        if (isTroupeError(signal.reason, 'TROUPE_QUEUE_HANDLER_TIMEOUT')) history.failures++;
        run.reached.add(signal.reason.code);
      });
      if (behavior === 'slow') await host.sleep(SLOW);
      if (behavior === 'stuck' && attempt === 1) await aborted(signal);
      if (behavior === 'fatal' && host.node !== 'main') await new Promise(() => (hasCrashed ||= run.crashWorker()));
      if (signal.aborted) return;
      run.countOperation();
      if (behavior === 'postponing' && !history.wasPostponed) {
        history.wasPostponed = true;
        run.reached.add('a handler postpones its message');
        throw new queue.MessageRetry('later', { delay: SLOW, usesAttempt: false });
      }
      const isRejected = behavior === 'rejected' && !history.isRequeued;
      if (!isRejected && behavior !== 'failing' && !(behavior === 'flaky' && attempt === 1))
        return void history.successes++;
      history.failures++;
      throw isRejected ? new queue.MessageRejection('rejected') : new Error('failed');
    };
    queues.consume(source, handle, { concurrency: run.concurrency, grace: SLOW / 6 });
  }
}
