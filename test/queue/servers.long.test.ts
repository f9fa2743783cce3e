/** Queues in a cluster, with a real NATS server and PostgreSQL. */
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import * as queue from 'troupe/queue';
import { describe, expect, it } from 'vitest';
import { eventually, newCluster } from '../cluster/fixtures/systems.ts';
import { hasPostgres, startPostgres } from '../entity/postgres.fixture.ts';
import { Jobs } from './fixtures/definitions.ts';

describe.skipIf(!hasNatsServer() || !hasPostgres)('a queue in a cluster (needs nats-server and postgres)', () => {
  it('keeps its order, ids and dead letters when a member stops with a message', { timeout: 120_000 }, async () => {
    await using broker = await startNats();
    await using postgres = await startPostgres();
    const join = newCluster(broker.urls);
    const options = { queues: [Jobs], storage: { postgres: { connectionString: postgres.connectionString } } };
    await using a = await join('a');
    await using b = await join('b');
    const [first, second] = [await queue.start(a, options), await queue.start(b, options)];
    const payloads = [1, 'x'.repeat(200_000), 'interrupted', 'rejected', 5];
    // PostgreSQL's text type cannot hold these characters.
    const text = '\0\ud800';
    const enqueue = (queues: queue.Queues, index: number) =>
      queues.enqueue(Jobs, payloads[index], { orderingKey: text, deduplicationId: `${text}${index}` });
    const ids: number[] = [];
    for (const index of payloads.keys())
      ids.push((await eventually(() => enqueue(index % 2 ? second : first, index))).id);

    const seen: unknown[] = [];
    const limits = { concurrency: 4, grace: 0 };
    first.consume(Jobs, ({ payload }) => seen.push(payload) === 3 && new Promise(() => {}), limits);
    await eventually(() => expect(seen).toHaveLength(3));
    second.consume(Jobs, ({ payload }) => {
      seen.push(payload);
      if (payload === 'rejected') throw new queue.MessageRejection(text);
    });
    await a.drain();
    await eventually(async () => expect(await second.stats(Jobs)).toMatchObject({ depth: 0, completed: 4 }));
    expect(seen).toEqual([...payloads.slice(0, 3), ...payloads.slice(2)]);
    expect(await second.deadLetters(Jobs)).toMatchObject([{ id: ids[3], attempts: 1, error: { message: text } }]);
    expect(await enqueue(second, 0)).toEqual({ id: ids[0], isDuplicate: true });
  });
});
