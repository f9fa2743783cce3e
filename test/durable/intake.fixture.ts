import { attach } from 'troupe/durable';
import { defineEntity } from 'troupe/entity';
import { defineDurableTopic, defineQueue, enqueue } from 'troupe/queue';
import { beginWorkflow, defineWorkflow, sendEvent } from 'troupe/workflow';

export const Jobs = defineQueue<string>(import.meta, 'Jobs');
export const Small = defineQueue<string>(import.meta, 'Small', { maxDepth: 3, deduplicationWindow: 1 });
export const News = defineDurableTopic<string>(import.meta, 'News', { subscriptions: { mail: {}, audit: {} } });

export const Pair = defineWorkflow(import.meta, 'Pair', async (flow) => [
  await flow.waitFor('next'),
  await flow.waitFor('next'),
]);

export const applied: number[] = [];
export const Sync = defineWorkflow(
  import.meta,
  'Sync',
  (flow, change: number) => flow.step('apply', () => applied.push(change)),
  { concurrency: { key: () => 'tenant', limitPerKey: 1 } },
);

export const Sender = defineEntity(import.meta, 'Sender', {
  init: () => ({}),
  on: {
    send: (_state, text: string, ctx) => enqueue(ctx, Jobs, text, { orderingKey: 'k' }),
    notify: (_state, id: string, ctx) => sendEvent(ctx, Pair, id, 'next', 'entity'),
    sync: (_state, change: number, ctx) => beginWorkflow(ctx, Sync, change, { id: `${change}` }),
    sendOnce: (_state, text: string, ctx) => enqueue(ctx, Jobs, text, { deduplicationId: text }),
  },
});

export const Double = defineWorkflow(import.meta, 'Double', async (_flow, input: number) => 2 * input);

export const Notify = defineWorkflow(import.meta, 'Notify', (flow, text: string) =>
  flow.step('enqueue', async ({ ctx }) => (await attach(ctx)).queues.enqueue(Jobs, text, { deduplicationId: text })),
);

export const DEFINITIONS = { entities: [Sender], queues: [Jobs, Small, News], workflows: [Double, Notify, Pair, Sync] };
