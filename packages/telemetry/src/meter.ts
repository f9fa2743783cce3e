/**
 * Publishes the metrics as OpenTelemetry observable instruments. OpenTelemetry has no observable histogram, so a
 * histogram becomes three counters: `.bucket` (with an `le` attribute), `.sum` and `.count`.
 */

import type { BatchObservableResult, Meter } from '@opentelemetry/api';
import { HISTOGRAM_PARTS, METRICS, type NodeReading } from './metrics.ts';

/** Registers the instruments. @returns a function that stops observing them */
export function observeMetrics(meter: Meter, collect: () => Promise<readonly NodeReading[]>): () => void {
  const instruments = METRICS.flatMap((metric) =>
    (metric.type === 'histogram' ? HISTOGRAM_PARTS : [undefined]).map((part) => {
      const name = part === undefined ? metric.name : `${metric.name}.${part}`;
      const options = { description: metric.help, ...(part === 'sum' && { unit: 's' }) };
      const observable =
        metric.type === 'gauge'
          ? meter.createObservableGauge(name, options)
          : meter.createObservableCounter(name, options);
      return { metric, part, observable };
    }),
  );
  const observe = async (result: BatchObservableResult): Promise<void> => {
    for (const reading of await collect())
      for (const { metric, part, observable } of instruments)
        for (const sample of metric.samples(reading))
          if (sample.part === part) result.observe(observable, sample.value, { node: reading.node, ...sample.labels });
  };
  const observables = instruments.map(({ observable }) => observable);
  meter.addBatchObservableCallback(observe, observables);
  return () => meter.removeBatchObservableCallback(observe, observables);
}
