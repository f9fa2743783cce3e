/** A topic on a Raft store, with consumers in every process: deduplication, ordering keys, retries and dead letters. */
import * as queue from '@troupe/queue';
import { backup, changeMembers } from '../administration.ts';
import { valueFor } from '../values.ts';
import { type Caller, defineWorkload, type Result, THREE } from '../workload.ts';
import { Events, type Receipt, Receipts, SUBSCRIPTIONS } from './queue-definitions.ts';

const ATTEMPTS = 3;
const QUEUES = [Events, Receipts];
type QueueCaller = Caller<queue.Queues>;

/** Each consumer rejects such an event once. A requeue then moves it behind the other events of its ordering key. */
const becomesDeadLetter = (number: number): boolean => number % 13 === 0;

/** Requeues the dead letters of both subscriptions, and returns their number. */
async function requeue({ handle, options }: QueueCaller, _: null): Promise<number> {
  let count = 0;
  for (const source of SUBSCRIPTIONS.map(Events.subscription)) {
    const letters = await handle.deadLetters(source, options);
    await Promise.all(letters.map(({ id }) => handle.requeue(source, id, options)));
    count += letters.length;
  }
  return count;
}

const operations = {
  backup,
  changeMembers,
  publish: ({ handle, options, settings }: QueueCaller, [number, key]: [number, string | null]) =>
    handle.publish(
      Events,
      { number, value: valueFor(number, settings).slice(0, 200_000) },
      {
        ...options,
        deduplicationId: `event-${number}`,
        delay: number % 7 === 0 ? 200 : 0,
        ...(key && { orderingKey: key }),
      },
    ),
  requeue,
  depth: async (caller: QueueCaller, _: null) => {
    const { handle, options } = caller;
    // An event becomes a dead letter or has a receipt before it leaves its subscription, so this order misses none.
    let depth = 0;
    for (const source of SUBSCRIPTIONS.map(Events.subscription)) depth += (await handle.stats(source, options)).depth;
    return depth + (await requeue(caller, null)) + (await handle.stats(Receipts, options)).depth;
  },
  // With tiny thresholds, each entry is a read of the store, and a page must fit in the timeout of one call.
  receipts: async ({ handle, options }: QueueCaller, after: number) =>
    (await handle.deadLetters(Receipts, { ...options, after, limit: 16 })).map(({ id, payload }) => ({
      id,
      payload,
    })),
};

class QueueHistory {
  readonly published: { number: number; result: Result<queue.Enqueued> }[] = [];
  readonly receipts: Receipt[] = [];
}

function consume(queues: queue.Queues): queue.Queues {
  for (const subscription of SUBSCRIPTIONS) {
    const rejected = new Set<number>();
    const record = async ({
      id,
      payload: { number },
      orderingKey: key,
      attempt,
    }: queue.Message<{ number: number }>) => {
      if (number % 5 === 0 && attempt === 1) throw new Error('The first attempt fails.');
      if (becomesDeadLetter(number) && !rejected.has(id)) {
        rejected.add(id);
        throw new queue.MessageRejection('This event must be requeued.');
      }
      await queues.enqueue(Receipts, { subscription, id, number, key }, { deduplicationId: `${subscription} ${id}` });
    };
    queues.consume(Events.subscription(subscription), record, { concurrency: 4 });
  }
  queues.consume(Receipts, () => Promise.reject(new queue.MessageRejection('kept')), { concurrency: 16 });
  return queues;
}

export const queueWorkload = defineWorkload({
  name: 'queue',
  processes: THREE,
  hasAnySize: true,
  probe: ['depth', null],
  canJoin: true,
  canBeLocal: true,
  start: async (system, { node: _node, ...placement }) =>
    consume(await queue.start(system, { queues: QUEUES, ...placement })),
  attach: (ctx) => queue.attach(ctx, { queues: QUEUES }),
  operations,
  history: () => new QueueHistory(),
  async operate(client, history) {
    const requeued = client.choose('requeue', 8) === 7 ? await client.call('requeue', null) : undefined;
    if (requeued?.type === 'ok' && requeued.value > 0) client.reach('a dead letter is requeued during traffic');
    const number = client.nextId();
    const key = client.pick('ordering key', [null, 'k', 'l']);
    let result = await client.call('publish', [number, key]);
    for (let attempt = 1; result.type === 'info' && attempt < ATTEMPTS; attempt++) {
      const next = await client.call('publish', [number, key]);
      if (next.type === 'ok') result = next;
    }
    history.published.push({ number, result });
    // Each event causes several saves.
    await client.sleep(200);
  },
  async finish(client, history) {
    await client.until('depth', null, (depth) => depth === 0);
    for (
      let page = await client.until('receipts', 0);
      page.length > 0;
      page = await client.until('receipts', page.at(-1)?.id as number)
    )
      history.receipts.push(...page.map(({ payload }) => payload));
    if (history.receipts.some(({ number }) => number % 5 === 0)) client.reach('a message is retried');
  },
  promises: {
    'each subscription gets every acknowledged message under one id, and none after an error without effect': ({
      published,
      receipts,
    }) => {
      for (const { number, result } of published)
        for (const subscription of SUBSCRIPTIONS) {
          const ids = receipts
            .filter((each) => each.number === number && each.subscription === subscription)
            .map(({ id }) => id);
          const isRight =
            result.type === 'ok'
              ? ids.includes(result.value.id) && new Set(ids).size === 1
              : new Set(ids).size <= (result.type === 'info' ? 1 : 0);
          if (!isRight) return `${number} was ${JSON.stringify(result)}, and ${subscription} got the ids [${ids}]`;
        }
      return true;
    },
    'messages with the same ordering key keep their order': ({ receipts }) => {
      const last = new Map<string, number>();
      for (const { subscription, key, id } of receipts.filter(({ number }) => !becomesDeadLetter(number))) {
        if (key !== undefined && id < (last.get(`${subscription} ${key}`) ?? 0))
          return `${subscription} got ${id} late`;
        last.set(`${subscription} ${key}`, id);
      }
      return true;
    },
  },
  sometimes: ['a message is retried', 'a dead letter is requeued during traffic'],
});
