/** A cancelled job gives up its deduplication id. */
import * as fc from 'fast-check';
import { defineQueue, type Enqueued, MessageRejection } from 'troupe/queue';
import { defineSaga, start, steps } from 'troupe/saga';
import { expect, it } from 'vitest';
import { briefIncident, HOUR, openApplication } from '../durable/rules/incidents.fixture.ts';
import { repetitions } from '../repetitions.ts';

const Reminders = defineQueue<string>(import.meta, 'Reminders');
const Orders = defineQueue<null>(import.meta, 'Orders', { retry: { attempts: 2, backoff: { min: HOUR, max: HOUR } } });

const action = fc.record({
  verb: fc.constantFrom('enqueue', 'enqueue', 'enqueue', 'cancel by id', 'cancel by deduplication id', 'purge'),
  user: fc.constantFrom('ann', 'ann', 'bob'),
  options: fc.constantFrom({}, { delay: HOUR }, { priority: 1 }, { orderingKey: 'all' }),
  incident: briefIncident,
});

it('runs the job that replaces a cancelled one once, whatever happens', async () => {
  const property = fc.property(fc.array(action, { minLength: 4, maxLength: 10 }), async (actions) => {
    await using kit = await openApplication({ queues: [Reminders] });
    const waiting = new Map<string, { id: number; options: object }>();
    for (const { verb, user, options: drawn, incident } of actions) {
      const [{ queues }, earlier] = [kit.app, waiting.get(user)];
      const { options = drawn } = earlier ?? {};
      if (verb === 'enqueue') {
        const { id, isDuplicate } = await queues.enqueue(Reminders, user, { ...options, deduplicationId: user });
        expect(isDuplicate).toBe(earlier !== undefined);
        waiting.set(user, { id, options });
      } else if (verb === 'purge') await queues.purge(Reminders).then(() => waiting.clear());
      else if (earlier !== undefined && waiting.delete(user))
        await queues.cancel(Reminders, verb === 'cancel by id' ? earlier.id : { deduplicationId: user });
      await kit.suffer(incident);
    }
    const sent: string[] = [];
    kit.app.queues.consume(Reminders, ({ payload }) => void sent.push(payload));
    await kit.system.advance(2 * HOUR);
    expect(sent.toSorted()).toEqual([...waiting.keys()].sort());
  });
  await fc.assert(property, { numRuns: repetitions(40) });
});

it.each(['job', 'saga'])('does not let the retry of a %s bring back the job that it has enqueued', async (caller) => {
  await using kit = await openApplication({ queues: [Reminders, Orders] });
  const [{ queues }, results] = [kit.app, [] as Enqueued[]];
  async function attempt(key: string): Promise<void> {
    const result = await queues.enqueue(Reminders, 'ann', { deduplicationId: `remind/${key}` });
    if (results.push(result) === 1) throw new Error('HTTP 503');
  }
  const retry = { attempts: 2, backoff: { min: HOUR, max: HOUR } };
  const saga = defineSaga(
    import.meta,
    caller,
    steps<null>().step('remind', { action: ({ uniqueKey }) => attempt(uniqueKey), retry }),
  );
  queues.consume(Orders, ({ uniqueId }) => attempt(uniqueId));
  if (caller === 'job') await queues.enqueue(Orders, null);
  else await (await start(kit.system, { saga, storage: 'memory' })).begin(null, { id: 'a' });
  await kit.system.advance(1_000);
  expect(await queues.cancel(Reminders, results[0]?.id ?? 0)).toBe('ready');
  await kit.system.advance(2 * HOUR);
  expect(results.map(({ isDuplicate }) => isDuplicate)).toEqual([false, true]);
  expect(await queues.stats(Reminders)).toMatchObject({ depth: 0 });
});

it('runs the job that replaces a discarded dead letter', async () => {
  await using kit = await openApplication({ queues: [Reminders] });
  const [{ queues }, options] = [kit.app, { deduplicationId: 'ann' }];
  let attempts = 0;
  queues.consume(Reminders, () => ++attempts === 1 && Promise.reject(new MessageRejection('no address')));
  const { id } = await queues.enqueue(Reminders, 'ann', options);
  await kit.system.advance(100);
  expect(await queues.discard(Reminders, id)).toBe(true);
  await queues.enqueue(Reminders, 'ann', options);
  await kit.system.advance(100);
  expect(await queues.stats(Reminders)).toMatchObject({ completed: 1, dead: 0 });
});
