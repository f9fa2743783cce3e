/** Queues and topics on one thread, under virtual time. */
import * as entity from 'troupe/entity';
import * as queue from 'troupe/queue';
import { describe, expect, it } from 'vitest';
import { Events, Jobs, Limited, QUEUES, Shop, Small, Unlisted, Worker, worker } from './fixtures/definitions.ts';
import * as next from './fixtures/next-version.ts';
import { failure, never, range, setUp } from './fixtures/set-up.ts';

describe('a queue', () => {
  it('delivers small and large payloads in order, and then stores nothing', async () => {
    const { queues, advance, collect, itemsOf } = await setUp();
    const payloads = [...range(600), new Map([[1n, new Date(5)]]), ...range(9).map((n) => `${n}`.repeat(250_000))];
    const results = await Promise.all(payloads.map((payload) => queues.enqueue(Jobs, payload)));
    expect(results.map(({ id }) => id)).toEqual([...new Set(results.map(({ id }) => id))].sort((a, b) => a - b));
    const { seen } = collect(Jobs, { concurrency: 1_000 });
    await advance(1);
    expect(seen).toEqual(payloads);
    expect(await queues.stats('Jobs')).toMatchObject({ depth: 0, active: 0, completed: 610 });
    expect(await itemsOf('Jobs')).toEqual([]);
  });

  it('wakes an idle consumer, honours delays, and writes nothing while it is idle', async () => {
    const { queues, store, advance, collect } = await setUp();
    const { seen } = collect(Jobs);
    await advance(1);
    await queues.enqueue(Jobs, 'late', { delay: 5_000 });
    await queues.enqueue(Jobs, 'soon', { delay: 1_000 });
    await queues.enqueue(Jobs, 'now');
    for (const [time, count] of [
      [999, 1],
      [1, 2],
      [3_999, 2],
      [1, 3],
    ] as const) {
      await advance(time);
      expect(seen).toEqual(['now', 'soon', 'late'].slice(0, count));
    }
    store.save = () => Promise.reject(new Error('an idle queue was saved'));
    await advance(3_600_000);
    expect((await queues.status()).get('main')).toMatchObject({ shards: 256 });
    expect(await queues.stats(Jobs)).toMatchObject({ completed: 3 });
  });

  it('deduplicates within the window, rejects other input, and deletes expired ids', async () => {
    const { queues, advance, collect, itemsOf } = await setUp();
    const { seen } = collect(Jobs);
    const options = { deduplicationId: 'a' };
    const twice = await Promise.all([queues.enqueue(Jobs, 1, options), queues.enqueue(Jobs, 1, options)]);
    const [{ id }] = twice;
    expect(twice).toEqual([false, true].map((isDuplicate) => ({ id, isDuplicate })));
    await queues.enqueue(Jobs, 2, { deduplicationId: 'b' });
    await advance(599_999);
    expect(await queues.enqueue(Jobs, 1, options)).toEqual({ id, isDuplicate: true });
    const conflict = { code: 'TROUPE_QUEUE_ID_CONFLICT', kind: 'invalid' };
    await expect(queues.enqueue(Jobs, 3, options)).rejects.toMatchObject(conflict);
    await expect(queues.enqueue(Jobs, 1, { ...options, orderingKey: 'k' })).rejects.toMatchObject(conflict);
    await advance(1);
    expect(await queues.enqueue(Jobs, 3, options)).toMatchObject({ isDuplicate: false });
    await advance(1);
    expect(seen).toEqual([1, 2, 3]);
    expect(await itemsOf('Jobs')).toEqual([expect.stringMatching(/^#e.*a$/), '#i/a']);
  });

  it('retries with backoff, keeps a dead letter, and requeues or discards it', async () => {
    const { queues, advance, now, itemsOf } = await setUp();
    const attempts: number[][] = [];
    let isBroken = true;
    const large = 'x'.repeat(1_000);
    const { id } = await queues.enqueue(Jobs, 'flaky');
    const other = await queues.enqueue(Jobs, large);
    queues.consume(Jobs, ({ payload, attempt }) => {
      if (payload === large) throw new queue.MessageRejection('hopeless');
      attempts.push([attempt, now()]);
      if (isBroken) throw new RangeError('broken');
    });
    await advance(0);
    await advance(10_000, 500);
    expect(attempts).toEqual([
      [1, 0],
      [2, 1_000],
      [3, 3_000],
    ]);
    expect(await queues.deadLetters(Jobs, { limit: 1 })).toMatchObject([
      { id, payload: 'flaky', attempts: 3, error: { name: 'RangeError', message: 'broken' } },
    ]);
    expect(await queues.deadLetters('Jobs', { after: id })).toMatchObject([
      { id: other.id, payload: large, attempts: 1, error: { code: 'TROUPE_QUEUE_MESSAGE_REJECTED' } },
    ]);
    isBroken = false;
    const results = [
      await queues.requeue(Jobs, id),
      await queues.requeue(Jobs, id),
      await queues.discard(Jobs, other.id),
    ];
    expect(results).toEqual([true, false, true]);
    await advance(1);
    expect(attempts.at(-1)?.[0]).toBe(1);
    expect(await queues.stats(Jobs)).toMatchObject({ depth: 0, dead: 0, completed: 1, retried: 2 });
    expect(await itemsOf('Jobs')).toEqual([]);
  });

  it('keeps the order of a key through retries and delays, without holding up other keys', async () => {
    const { queues, advance, itemsOf } = await setUp();
    const done: unknown[] = [];
    for (const name of ['a1', 'a2', 'a3', 'b1', 'b2', 'a4'])
      await queues.enqueue(Jobs, name, { orderingKey: name[0] as string, delay: name === 'a3' ? 9_000 : 0 });
    const handle = ({ payload, attempt }: queue.Message<unknown>): void => {
      if (payload === 'a2' || (payload === 'a1' && attempt === 1)) throw new Error('failed');
      done.push(payload);
    };
    queues.consume(Jobs, handle, { concurrency: 4 });
    await advance(1);
    expect(await queues.stats(Jobs)).toMatchObject({ depth: 4, delayed: 1, blocked: 3 });
    await advance(8_000);
    expect(done).toEqual(['b1', 'b2', 'a1']);
    await advance(1_000);
    expect(done).toEqual(['b1', 'b2', 'a1', 'a3', 'a4']);
    expect(await itemsOf('Jobs')).toHaveLength(1);
  });

  it('limits the rate of all consumers together, and the concurrency of each', async () => {
    const { system, queues, advance, now } = await setUp();
    await Promise.all(range(12).flatMap((n) => [queues.enqueue(Limited, n), queues.enqueue(Jobs, n)]));
    const times: number[] = [];
    for (const _ of range(2)) queues.consume(Limited, () => times.push(now()), { concurrency: 4 });
    queues.consume(Jobs, never, { concurrency: 3, grace: 0 });
    await advance(0);
    await advance(4_000, 100);
    expect(times).toHaveLength(12);
    expect(times.slice(5).map((time, index) => time - (times[index] as number) >= 1_600)).not.toContain(false);
    expect(await queues.stats(Jobs)).toMatchObject({ active: 3, ready: 9 });
    expect(await system.drain()).toMatchObject({ isComplete: true });
  });

  it('applies a shorter period of its rate limit after a restart', async () => {
    const { system, store, queues, advance, collect } = await setUp();
    await Promise.all(range(10).map((n) => queues.enqueue(Limited, n)));
    collect(Limited);
    await advance(1);
    await queues.close();
    const restarted = await queue.start(system, { queues: next.QUEUES, storage: store });
    restarted.consume(next.Limited, () => {});
    await advance(20);
    expect(await restarted.stats('Limited')).toMatchObject({ completed: 10 });
  });

  it('keeps the defaults of the backoff options that are left out', () => {
    const { settings } = queue.defineQueue(import.meta, 'Exact', { retry: { backoff: { jitter: 0 } } });
    expect(settings.retry.backoff).toEqual({ min: 1_000, max: 300_000, factor: 2, jitter: 0 });
  });

  it('delivers the other messages if its store has lost a commit', async () => {
    const { system, queues: first, store, advance, itemsOf } = await setUp();
    const { save } = store;
    for (const n of range(5)) {
      store.save = n % 2 === 0 ? save : async () => [];
      await Promise.all([first.enqueue(Jobs, n), advance(100)]);
    }
    await first.close();
    const queues = await queue.start(system, { queues: QUEUES, storage: store });
    const seen: unknown[] = [];
    queues.consume(Jobs, ({ payload }) => seen.push(payload), { concurrency: 3 });
    await advance(1);
    expect([seen, await queues.stats(Jobs), await itemsOf('Jobs')]).toMatchObject([[0, 2, 4], { depth: 0 }, []]);
  });

  it('makes producers wait at its maxDepth, and reports that it is full', async () => {
    const { system, queues, advance, collect } = await setUp();
    const calls = range(5).map((n) => failure(queues.enqueue(Small, n, { timeout: n === 3 ? 100 : 60_000 })));
    await advance(200);
    expect(await calls[3]).toMatchObject({ code: 'TROUPE_QUEUE_OVERLOADED', kind: 'overloaded' });
    expect(await queues.stats(Small)).toMatchObject({ depth: 2 });
    const { parts } = await system.health();
    expect(parts.filter(({ state }) => state !== 'ok')).toMatchObject([{ reason: expect.stringContaining('Small') }]);
    const { seen } = collect(Small);
    await advance(1);
    expect(seen).toEqual([0, 1, 2, 4]);
  });

  it('rejects bad input, and stores nothing', async () => {
    const { queues } = await setUp();
    const invalid = (code: string) => ({ code, kind: 'invalid' });
    await expect(queues.enqueue(Unlisted, 1)).rejects.toMatchObject(invalid('TROUPE_QUEUE_UNKNOWN'));
    for (const name of ['Other', 'Events', 'Jobs/mail'])
      for (const call of [queues.stats(name), queues.deadLetters(name)].map(failure))
        expect(await call).toMatchObject(invalid('TROUPE_QUEUE_UNKNOWN'));
    for (const size of [2 ** 18, 2 ** 21])
      await expect(queues.enqueue(Jobs, 'x'.repeat(size))).rejects.toMatchObject(invalid('TROUPE_QUEUE_TOO_LARGE'));
    await expect(queues.enqueue(Jobs, () => {})).rejects.toMatchObject(invalid('TROUPE_VALUE_REFUSED'));
    const wrong = [
      { delay: Infinity },
      { delay: Number.NaN },
      { delay: '1' },
      { orderingKey: '' },
      { deduplicationId: 7 },
    ];
    for (const options of wrong)
      await expect(queues.enqueue(Jobs, 1, options as never)).rejects.toMatchObject(invalid('TROUPE_OPTION_INVALID'));
    await expect(queues.publish(Jobs as never, 1)).rejects.toMatchObject(invalid('TROUPE_OPTION_INVALID'));
    for (const call of [
      () => queues.consume(Events as never, never),
      () => queues.consume(Jobs, never, { concurrency: 0 }),
      () => queue.enqueue({} as never, Jobs, 1),
      () => queue.defineQueue(import.meta, 'Bad', { rateLimit: { max: 1, per: 0 } }),
      () => queue.defineQueue(import.meta, 'Bad', { timeout: Infinity }),
      () => queue.defineDurableTopic(import.meta, 'Bad', { subscriptions: { 'a/b': {} } }),
      () => Events.subscription('other'),
    ])
      expect(call).toThrow(expect.objectContaining({ kind: 'invalid' }));
    expect((await queues.list()).map(({ depth }) => depth)).toEqual([0, 0, 0, 0, 0]);
  });
});

describe('a consumer', () => {
  it('abandons a handler that never ends, which can then no longer send', async () => {
    const { system, queues, advance } = await setUp();
    await entity.start(system, { entities: [Shop], storage: 'memory' });
    const late: unknown[] = [];
    await queues.enqueue(Jobs, 'stuck');
    await queues.enqueue(Jobs, 'next');
    queues.consume(Jobs, async ({ payload, attempt, signal }) => {
      if (payload !== 'stuck' || attempt > 1) return;
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      const calls = [queues.enqueue(Small, 1), system.entity(Shop, 'a').ask.count()];
      late.push(signal.reason, ...(await Promise.all(calls.map(failure))));
    });
    await advance(59_999);
    expect(await queues.stats(Jobs)).toMatchObject({ active: 1, ready: 1, retried: 0 });
    await advance(2_000);
    const revoked = { code: 'TROUPE_REVOKED' };
    expect(late).toMatchObject([{ code: 'TROUPE_QUEUE_HANDLER_TIMEOUT' }, revoked, revoked]);
    expect(await queues.stats(Jobs)).toMatchObject({ completed: 2, retried: 1 });
  });

  it('lets handlers finish when it closes, and returns the others without using an attempt', async () => {
    const { queues, advance } = await setUp();
    await Promise.all(range(300).map((n) => queues.enqueue(Jobs, n)));
    const gate = Promise.withResolvers<void>();
    const messages: queue.Message<unknown>[] = [];
    const handle = (message: queue.Message<unknown>) => (messages.push(message) === 1 ? gate.promise : never());
    const consumer = queues.consume(Jobs, handle, { concurrency: 300 });
    await advance(1);
    const closing = consumer.close();
    await advance(1_000);
    gate.resolve();
    await advance(1_000);
    await closing;
    expect(messages[1]?.signal.reason).toMatchObject({ code: 'TROUPE_QUEUE_MESSAGE_RELEASED' });
    expect(await queues.stats(Jobs)).toMatchObject({ completed: 1, ready: 299, active: 0, retried: 0 });
  });

  it('returns its messages when its actor stops', async () => {
    const { system, queues, advance } = await setUp();
    worker.handle = never;
    const actor = await system.spawn(Worker);
    await queues.enqueue(Jobs, 1);
    await advance(1);
    expect(await queues.stats(Jobs)).toMatchObject({ active: 1 });
    await actor[Symbol.asyncDispose]();
    await advance(1);
    expect(await queues.stats(Jobs)).toMatchObject({ ready: 1, active: 0, retried: 0 });
  });

  it('abandons a message with an ordering key before its lease ends, if it cannot reach the queue', async () => {
    const { queues, store, advance } = await setUp();
    const { save } = store;
    const signals: AbortSignal[] = [];
    await queues.enqueue(Jobs, 1, { orderingKey: 'k' });
    await queues.enqueue(Jobs, 2);
    queues.consume(Jobs, ({ signal }) => signals.push(signal) <= 2 && never(), { concurrency: 2, grace: 0 });
    await advance(1);
    store.save = () => Promise.reject(new Error('down'));
    await advance(25_000);
    expect(signals[0]?.aborted).toBe(false);
    await advance(4_000);
    store.save = save;
    expect(signals.map(({ reason }) => reason?.code)).toEqual(['TROUPE_QUEUE_MESSAGE_RELEASED', undefined]);
    await advance(20_000);
    expect(await queues.stats(Jobs)).toMatchObject({ completed: 1, active: 1, retried: 0 });
  });

  it('returns the fetched messages that it cannot start within their lease', async () => {
    const { system, queues, advance } = await setUp();
    const { clock } = system.kernel.host;
    const now = clock.now.bind(clock);
    await Promise.all(range(3).map((n) => queues.enqueue(Jobs, n)));
    const seen: unknown[] = [];
    const handle = ({ payload }: queue.Message<unknown>): void => {
      if (seen.push(payload) > 1) return;
      // The first handler appears to block its thread for 20 seconds.
      clock.now = () => (now() + 20_000) as never;
      queueMicrotask(() => (clock.now = now));
    };
    queues.consume(Jobs, handle, { concurrency: 2 });
    await advance(1);
    expect([seen, await queues.stats(Jobs)]).toMatchObject([[0, 2, 1], { completed: 3, retried: 0 }]);
  });

  it('does not run a message again if the store was down when its handler succeeded', async () => {
    const { queues, store, advance } = await setUp();
    const { save } = store;
    let runs = 0;
    await queues.enqueue(Jobs, 1);
    for (const _ of range(2))
      queues.consume(Jobs, () => {
        runs++;
        store.save = () => Promise.reject(new Error('down'));
      });
    await advance(100_000);
    expect(await failure(queues.enqueue(Small, 1))).toMatchObject({ code: 'TROUPE_QUEUE_OUTCOME_UNKNOWN' });
    store.save = save;
    await advance(60_000);
    expect([runs, await queues.stats(Jobs)]).toMatchObject([1, { completed: 1, retried: 0 }]);
  });
});

describe('a topic', () => {
  it('gives each subscription every message, which resumes where it stopped', async () => {
    const { queues, advance, collect, itemsOf } = await setUp();
    const payloads = range(4).map((n) => `${n}`.repeat(1_000));
    const [mail, audit] = [Events.subscription('mail'), Events.subscription('audit')];
    const [mailed, first] = [collect(mail), collect(audit)];
    await queues.publish(Events, payloads[0]);
    await advance(1);
    await first.consumer.close();
    for (const payload of payloads.slice(1)) await queues.publish(Events, payload);
    const blocked = failure(queues.publish(Events, 'too many', { timeout: 10 }));
    await advance(20);
    expect(await blocked).toMatchObject({ kind: 'overloaded', message: expect.stringContaining('Events/audit') });
    const second = collect(audit);
    await advance(1);
    expect([mailed.seen, [...first.seen, ...second.seen]]).toEqual([payloads, payloads]);
    expect(await itemsOf('Events')).toEqual([]);
  });
});

describe("an entity's handler", () => {
  it('enqueues and publishes with its change, or not at all', async () => {
    const { system, store, queues, advance, collect } = await setUp();
    await entity.start(system, { entities: [Shop], storage: 'memory' });
    const [jobs, events] = [collect(Jobs), collect(Events.subscription('mail'))];
    const shop = system.entity(Shop, 'a');
    const options = { deduplicationId: 'x' };
    await expect(shop.ask.order({ payload: 'lost', fails: true })).rejects.toThrow('rolled back');
    await shop.ask.order({ payload: system.entity(Shop, 'b') });
    await advance(1);
    // A read that fails delays the message, and does not set it aside.
    const { loadItems } = store;
    store.loadItems = () => Promise.reject(new Error('down'));
    for (const payload of ['first', 'first', 'other']) await shop.ask.order({ payload, options });
    await advance(3_000);
    Object.assign(store, { loadItems });
    await advance(3_000);
    expect([jobs.seen.slice(1), events.seen]).toEqual([['first'], [1, 2, 3, 4]]);
    expect(await (jobs.seen[0] as typeof shop).ask.count()).toBe(0);
    const conflict = { payload: 'other', error: { code: 'TROUPE_QUEUE_ID_CONFLICT' } };
    expect(await queues.deadLetters(Jobs)).toMatchObject([conflict]);
  });
});
