/** A busy entity keeps the request id of a job for as long as the job can be delivered again. */

import { start } from 'troupe/durable';
import { defineEntity } from 'troupe/entity';
import { type DeliveredMessage, defineDurableTopic, defineQueue, MessageRejection, MessageRetry } from 'troupe/queue';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';

const MINUTE = 60_000;
const Ledger = defineEntity(import.meta, 'Ledger', {
  init: () => ({ counts: {} as Record<string, number> }),
  on: {
    book: (state, name: string) => void (state.counts[name] = (state.counts[name] ?? 0) + 1),
    counts: (state) => state.counts,
  },
});
const Payouts = defineQueue<string>(import.meta, 'Payouts', { timeout: 120 * MINUTE });
const Sales = defineDurableTopic<string>(import.meta, 'Sales', { subscriptions: { mail: {}, books: {} } });

describe('a request id that contains the uniqueId of a job', () => {
  it('outlasts retries, a long attempt and a dead letter, and expires after the job', async () => {
    await using system = testSystem();
    const { queues } = await start(system, { entities: [Ledger], queues: [Payouts, Sales], storage: 'memory' });
    const ledger = system.entity(Ledger, 'shop');
    const ids = new Map<string, string>();
    const hasRecovered = Promise.withResolvers<void>();
    async function handle({ payload, uniqueId, entity }: DeliveredMessage<string>): Promise<void> {
      const requestId = payload === 'unrelated id' ? 'order-81' : `book/${uniqueId}`;
      await entity(Ledger, 'shop')[payload === 'sent' ? 'send' : 'ask'].book(payload, { requestId });
      if (payload === 'other' || ids.has(payload)) return;
      ids.set(payload, requestId);
      if (payload === 'dead') throw new MessageRejection('invalid');
      if (payload === 'slow') await hasRecovered.promise;
      if (payload !== 'completed') throw new MessageRetry('down', { delay: payload === 'slow' ? 0 : 45 * MINUTE });
    }
    queues.consume(Payouts, handle, { concurrency: 16 });
    queues.consume(Sales.subscription('books'), handle);
    const dead = await queues.enqueue(Payouts, 'dead');
    for (const name of ['retried', 'sent', 'slow', 'completed', 'unrelated id']) await queues.enqueue(Payouts, name);
    await queues.publish(Sales, 'published');
    for (let minute = 0; minute < 40; minute += 4) {
      await Promise.all(Array.from({ length: 40 }, () => queues.enqueue(Payouts, 'other')));
      await system.advance(4 * MINUTE);
    }
    hasRecovered.resolve();
    await queues.requeue(Payouts, dead.id);
    await system.advance(10 * MINUTE);
    await ledger.ask.book('completed', { requestId: ids.get('completed') as string });
    const once = { dead: 1, retried: 1, sent: 1, slow: 1, published: 1 };
    expect(await ledger.ask.counts()).toEqual({ ...once, completed: 2, 'unrelated id': 2, other: 400 });
    expect(await queues.stats(Payouts)).toMatchObject({ depth: 0, dead: 0 });
  });
});
