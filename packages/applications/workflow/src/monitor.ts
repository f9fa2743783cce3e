/** The metrics of workflows that are read from the store. The store and its shards report themselves. */

import type { MetricSample } from '@troupe/actors/host';
import { addCheck, type Lifetime, limitedCall } from '@troupe/service-kit';
import type { Workflows } from './handle.ts';

/** The gauge of parked runs stops at this number. */
const PARKED_MAX = 1_000;

export function monitorWorkflows(lifetime: Lifetime, handle: Workflows): void {
  const { host, name } = lifetime;
  /** A count that outlasts its check is shared with the next one. */
  const counting = new Map<string, Promise<MetricSample>>();
  const count = (workflow: string): Promise<MetricSample> => {
    const sample =
      counting.get(workflow) ??
      handle
        .list({ workflow, status: 'parked', limit: PARKED_MAX })
        .then(({ length }) => ({
          metric: 'troupe.workflow.parked',
          labels: { kind: 'workflow', name, workflow },
          value: length,
        }))
        .finally(() => counting.delete(workflow));
    counting.set(workflow, sample);
    return sample;
  };
  addCheck(lifetime, 'workflow', async ({ timeout, wantsMetrics }) => {
    if (!wantsMetrics) return { parts: [] };
    const counts = handle.workflows.map((each) =>
      limitedCall(host, 'list', { timeout: timeout / 2 }, () => count(each)),
    );
    return {
      parts: [],
      samples: (await Promise.allSettled(counts)).flatMap((each) => (each.status === 'fulfilled' ? [each.value] : [])),
    };
  });
}
