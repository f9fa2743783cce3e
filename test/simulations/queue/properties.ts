/** The promises of the manual, checked against what the clients and consumers of a run have seen. */
import type { ProcessProperties } from '@troupe/sim';
import { ATTEMPTS, MAX_DEPTH, RATE_LIMIT } from './application.ts';
import type { Delivery, History, Run } from './run.ts';

const nameOf = ({ source, job }: History): string => `job ${job.number} (${job.behavior}) of ${source}`;

function everyDelivery(run: Run, holds: (delivery: Delivery, earlier: readonly Delivery[]) => boolean): true | string {
  const wrong = run.deliveries.find((each, index) => !holds(each, run.deliveries.slice(0, index)));
  return wrong === undefined || `attempt ${wrong.attempt} of ${nameOf(wrong.history)}, with the id ${wrong.id}`;
}

export const PROPERTIES: ProcessProperties<Run> = {
  'every acknowledged message is completed, a dead letter or cancelled': ({ observed }) => {
    for (const { stats, dead } of observed.final)
      for (const number of observed.acknowledged.keys())
        if (
          !observed.histories.get(`${stats.name} ${number}`)?.successes &&
          !dead.some((each) => each.payload.number === number) &&
          !(stats.name === observed.operated && observed.mayBeRemoved.has(number))
        )
          return `job ${number} is missing from ${JSON.stringify(stats)}`;
    return true;
  },
  'the counts match the messages': ({ observed: { final, acknowledged, operated, removed, mayBeRemoved } }) =>
    final.every(({ stats: { name, completed, depth, ready, delayed, blocked, dead }, dead: letters }) => {
      const [least, most] = name === operated ? [removed.size, mayBeRemoved.size] : [0, 0];
      const gone = acknowledged.size - completed - dead;
      return dead === letters.length && gone >= least && gone <= most && !(depth || ready || delayed || blocked);
    }) || `${acknowledged.size} jobs, but ${JSON.stringify(final.map(({ stats }) => stats))}`,
  'a cancelled or purged message is not delivered': ({ observed }) =>
    everyDelivery(observed, ({ despite }) => despite !== 'removal'),
  'a paused queue delivers nothing': ({ observed }) => everyDelivery(observed, ({ despite }) => despite !== 'pause'),
  'ready messages start in the order of their priorities': ({
    observed: { releasedTogether, histories, operated },
  }) => {
    const expected = releasedTogether.toSorted((a, b) => a.priority - b.priority).map(({ number }) => number);
    const started = [...histories.values()].filter(
      ({ source, job }) => source === operated && expected.includes(job.number),
    );
    const actual = started.map(({ job }) => job.number);
    return `${actual}` === `${expected}` || `${actual} instead of ${expected}`;
  },
  'a schedule enqueues once for each time, and follows its overlap rule': ({ observed: { ticks } }) =>
    ticks === undefined ||
    ticks.seconds.length === (ticks.overlap === 'skip' ? 1 : new Set(ticks.seconds).size) ||
    JSON.stringify(ticks),
  'no two messages have the same unique id': ({ observed: { histories } }) => {
    const ids = [...histories.values()].flatMap(({ uniqueIds }) => [...uniqueIds]);
    return new Set(ids).size === ids.length;
  },
  'a message is stored once, and never after an error without effect': ({ observed }) =>
    everyDelivery(observed, ({ id, history: { uniqueIds, job } }) => {
      return (
        uniqueIds.size === 1 &&
        id === (observed.acknowledged.get(job.number) ?? id) &&
        !observed.rejected.has(job.number)
      );
    }),
  'messages with the same ordering key keep their order': ({ observed }) =>
    everyDelivery(observed, ({ order, history: { source, job } }, earlier) =>
      earlier.every(({ history, order: other }) => {
        return job.key === undefined || history.source !== source || history.job.key !== job.key || other <= order;
      }),
    ),
  'only a failure uses an attempt': ({ observed }) =>
    everyDelivery(observed, ({ attempt, earlierFailures }) => attempt <= Math.min(ATTEMPTS, earlierFailures + 1)),
  'a message is not delivered before its delay has passed': ({ observed }) =>
    everyDelivery(
      observed,
      ({ at, enqueuedAt, history }) => at >= (history.job.runAt ?? enqueuedAt + history.job.delay),
    ),
  'a message that succeeded is delivered again only after its lease has expired': ({ observed }) => {
    for (const { stats } of observed.final) {
      const histories = [...observed.histories.values()].filter(({ source }) => source === stats.name);
      const retries = histories.reduce((sum, { attempt, repeats }) => sum + attempt - 1 + repeats, 0);
      if (retries > stats.retried) return `${stats.name} has counted ${stats.retried} of ${retries} retries`;
    }
    return true;
  },
  // A delivery is granted between the time when its message was stored and the time when its handler starts.
  'deliveries stay within the rate limit': ({ observed }) =>
    observed.target !== 'queue' ||
    everyDelivery(observed, ({ at }, earlier) => {
      const isRecent = ({ enqueuedAt }: Delivery): boolean => enqueuedAt > at - RATE_LIMIT.per;
      return earlier.filter(isRecent).length <= RATE_LIMIT.max;
    }),
  'a producer continues as soon as the queue has capacity': ({ observed: { rejectedWithoutFaults: job } }) =>
    job === undefined || `job ${job.number} was rejected`,
  'the depth stays within maxDepth': ({ observed }) => observed.depthMax <= MAX_DEPTH || `${observed.depthMax}`,
};
