/** The health and metrics of the orchestrators that this process has started. A replicated log reports itself. */
import type { MetricSample } from '@troupe/actors/host';
import { addCheck, groupFindings, type Lifetime, membersIn } from '@troupe/service-kit';
import { SAGA_STATUSES } from '../index.ts';
import type { SagaHandle } from './handle.ts';
import type { SagaMetrics } from './metrics.ts';

export function monitorSagas(
  lifetime: Lifetime,
  handle: Pick<SagaHandle<never, unknown>, 'status' | 'metrics'>,
  isClustered: boolean,
): void {
  const { host, name } = lifetime;
  addCheck(lifetime, 'saga', async ({ timeout, wantsMetrics }) => {
    const statuses = await handle.status({ timeout: 0.7 * timeout });
    const answers = [...statuses].flatMap(([id, status]) => (status instanceof Error ? [] : [{ id, ...status }]));
    const [active] = answers.filter(({ role }) => role === 'active').sort((a, b) => (b.epoch ?? 0) - (a.epoch ?? 0));
    // Across processes, the log also fails while the others are down, which must leave this process ready.
    const members = membersIn(statuses, ({ problem }) => (isClustered || problem === null ? {} : { problem }));
    const { parts } = groupFindings(lifetime, 'saga', { isClustered, members, leader: active?.id ?? null });
    if (!wantsMetrics) return { parts };
    // Only the process of the active orchestrator reports the sagas, so that a sum over all processes is right.
    if (active === undefined || active.process !== host.process) return { parts, samples: samplesOf(name, undefined) };
    const metrics = await handle.metrics({ timeout: 0.3 * timeout }).catch(() => undefined);
    return { parts, samples: metrics === undefined ? [] : samplesOf(name, metrics) };
  });
}

function samplesOf(name: string, metrics: SagaMetrics | undefined): MetricSample[] {
  const sample = (metric: string, value = 0, labels = {}): MetricSample => ({
    metric: `troupe.saga.${metric}`,
    labels: { kind: 'saga', name, ...labels },
    value,
  });
  const steps = Object.entries(metrics?.steps ?? {}).flatMap(([step, phases]) =>
    Object.entries(phases).flatMap(([phase, { attempts, failures }]) => [
      sample('step.attempts', attempts, { step, phase }),
      sample('step.failures', failures, { step, phase }),
    ]),
  );
  return [
    sample('parked', metrics?.stored.failed),
    sample('set_aside', metrics?.setAside),
    ...SAGA_STATUSES.map((status) => sample('stored', metrics?.stored[status], { status })),
    ...Object.entries(metrics?.totals ?? {}).map(([event, count]) => sample('events', count, { event })),
    ...steps,
  ];
}
