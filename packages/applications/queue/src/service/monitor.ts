/** The health and metrics of queues. Their store and shards report themselves. */

import type { MetricSample } from '@troupe/actors/host';
import { addCheck, type Lifetime, limitedCall } from '@troupe/service-kit';
import { MESSAGE_STATES } from '../data/format.ts';
import type { Named } from '../definition/definitions.ts';
import type { QueueStats } from '../entity/queue-entity.ts';
import type { Queues } from './handle.ts';

export function monitorQueues(lifetime: Lifetime, definitions: readonly Named<unknown>[], handle: Queues): void {
  const { host, name } = lifetime;
  addCheck(lifetime, 'queue', async (query) => {
    const timeout = query.timeout / 2;
    // A queue that does not answer is left out. The parts of its store and shards give the reason.
    const asks = definitions.map((each) =>
      limitedCall(host, 'stats', { timeout }, () => handle.statsOfLanes(each.name, timeout)),
    );
    const all = (await Promise.allSettled(asks)).flatMap((each) => (each.status === 'fulfilled' ? each.value : []));
    const full = all.filter(({ depth, maxDepth }) => depth >= maxDepth).map((each) => each.name);
    const reason =
      full.length === 0 ? 'No queue is full.' : `Producers wait for these full queues: ${full.join(', ')}.`;
    const ageOf = ({ name, ready, delayed }: QueueStats): number | Promise<number | undefined> =>
      ready + delayed === 0 ? 0 : handle.oldestAge(name, { timeout: timeout / 2 }).catch(() => undefined);
    const ages = query.wantsMetrics ? await Promise.all(all.map(ageOf)) : [];
    const samples = all.flatMap((stats, index): MetricSample[] => {
      const age = ages[index];
      const labels = { kind: 'queue', name, queue: stats.name };
      return [
        ...MESSAGE_STATES.map((state) => ({
          metric: 'troupe.queue.messages',
          labels: { ...labels, state },
          value: stats[state],
        })),
        { metric: 'troupe.queue.completed', labels, value: stats.completed },
        { metric: 'troupe.queue.retried', labels, value: stats.retried },
        { metric: 'troupe.queue.paused', labels, value: stats.isPaused ? 1 : 0 },
        ...(age === undefined ? [] : [{ metric: 'troupe.queue.oldest_age', labels, value: age / 1_000 }]),
      ];
    });
    const state = full.length === 0 ? 'ok' : 'degraded';
    return { parts: [{ type: 'service', kind: 'queue', name, state, reason }], samples };
  });
}
