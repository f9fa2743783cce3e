/**
 * Publishes the metrics as OpenTelemetry observable instruments. OpenTelemetry has no observable histogram, so a
 * histogram becomes three counters: `.bucket` (with an `le` attribute), `.sum` and `.count`.
 */

import type { BatchObservableResult, Meter } from '@opentelemetry/api';
import { type Collection, METRICS } from './collection.ts';
import { HISTOGRAM_PARTS } from './metric.ts';

const UNITS = { seconds: 's', bytes: 'By' } as const;

/** Registers the instruments. @returns a function that stops observing them */
export function observeMetrics(meter: Meter, collect: () => Promise<Collection>): () => void {
  const instruments = METRICS.flatMap((metric) =>
    (metric.type === 'histogram' ? HISTOGRAM_PARTS : [undefined]).map((part) => {
      const name = part === undefined ? metric.name : `${metric.name}.${part}`;
      const unit = part === 'sum' ? 'seconds' : metric.unit;
      const options = { description: metric.help, ...(unit && { unit: UNITS[unit] }) };
      const observable =
        metric.type === 'gauge'
          ? meter.createObservableGauge(name, options)
          : meter.createObservableCounter(name, options);
      return { metric, part, observable };
    }),
  );
  const observe = async (result: BatchObservableResult): Promise<void> => {
    const collection = await collect();
    for (const { metric, part, observable } of instruments)
      for (const point of collection.get(metric) ?? [])
        if (point.part === part) result.observe(observable, point.value, point.labels);
  };
  const observables = instruments.map(({ observable }) => observable);
  meter.addBatchObservableCallback(observe, observables);
  return () => meter.removeBatchObservableCallback(observe, observables);
}
