import { attach } from 'troupe/durable';
import { defineEntity } from 'troupe/entity';
import { defineDurableTopic, defineQueue, enqueue } from 'troupe/queue';
import { defineWorkflow } from 'troupe/workflow';

export const Jobs = defineQueue<string>(import.meta, 'Jobs');
export const Small = defineQueue<string>(import.meta, 'Small', { maxDepth: 3, deduplicationWindow: 1 });
export const News = defineDurableTopic<string>(import.meta, 'News', { subscriptions: { mail: {}, audit: {} } });

export const Sender = defineEntity(import.meta, 'Sender', {
  init: () => ({}),
  on: {
    send: (_state, text: string, ctx) => enqueue(ctx, Jobs, text, { orderingKey: 'k' }),
    sendOnce: (_state, text: string, ctx) => enqueue(ctx, Jobs, text, { deduplicationId: text }),
  },
});

export const Double = defineWorkflow(import.meta, 'Double', async (_flow, input: number) => 2 * input);

export const Notify = defineWorkflow(import.meta, 'Notify', (flow, text: string) =>
  flow.step('enqueue', async ({ ctx }) => (await attach(ctx)).queues.enqueue(Jobs, text, { deduplicationId: text })),
);

export const DEFINITIONS = { entities: [Sender], queues: [Jobs, Small, News], workflows: [Double, Notify] };
