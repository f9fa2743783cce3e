/**
 * Publishes the metrics as OpenTelemetry observable instruments. OpenTelemetry has no observable histogram, so a
 * histogram becomes three counters: `.bucket` (with an `le` attribute), `.sum` and `.count`.
 *
 * By default, the SDK silently merges the series of an instrument beyond 2,000, and only the application can raise that
 * limit. It applies to each instrumentation scope, so further series go to the scopes `troupe/2`, `troupe/3` and so on.
 */

import type { BatchObservableResult, Meter, Observable } from '@opentelemetry/api';
import type { Logger } from '@troupe/actors';
import { SERIES_BUCKETS } from '@troupe/actors/host';
import { type Collection, METRICS, type Point } from './collection.ts';
import { HISTOGRAM_PARTS, type Metric } from './metric.ts';
import { BUCKETS } from './node-report.ts';
import { SCOPE } from './open-telemetry.ts';

const UNITS = { seconds: 's', bytes: 'By' } as const;
/** The SDK reserves one of its 2,000 series for the overflow. */
const SERIES_MAX = 1_999;
const HISTOGRAMS_MAX = Math.floor(SERIES_MAX / (Math.max(BUCKETS.length, SERIES_BUCKETS.length) + 1));
const SCOPES = 16;

/** The points of each metric, by the index of their scope. */
type Spread = ReadonlyMap<Metric, ReadonlyMap<number, readonly Point[]>>;

/** Registers the instruments. @returns a function that stops observing them */
export function observeMetrics(
  provider: { getMeter(name: string): object },
  collect: () => Promise<Collection>,
  log: Logger,
): () => void {
  const choosers = METRICS.map((metric) => [metric, scopeChooser(metric, log)] as const);
  const spread = (collection: Collection): Spread =>
    new Map(choosers.map(([metric, scopeOf]) => [metric, Map.groupBy(collection.get(metric) ?? [], scopeOf)]));
  // The SDK collects all scopes concurrently, so they share one reading of the nodes.
  let pending: Promise<Spread> | undefined;
  const read = (): Promise<Spread> =>
    (pending ??= collect()
      .then(spread)
      .finally(() => (pending = undefined)));
  const stops = Array.from({ length: SCOPES }, (_, scope) =>
    observeScope(provider.getMeter(scope === 0 ? SCOPE : `${SCOPE}/${scope + 1}`) as Meter, scope, read),
  );
  return () => {
    for (const stop of stops) stop();
  };
}

/** A series keeps its scope, and all series of one histogram have the same. */
function scopeChooser({ name, type }: Metric, log: Logger): (point: Point) => number {
  const perScope = type === 'histogram' ? HISTOGRAMS_MAX : SERIES_MAX;
  const limit = SCOPES * perScope;
  const scopes = new Map<string, number>();
  let hasWarned = false;
  return ({ labels: { le: _le, ...labels } }) => {
    const key = JSON.stringify(labels);
    if (!scopes.has(key) && scopes.size < limit) scopes.set(key, Math.floor(scopes.size / perScope));
    const scope = scopes.get(key);
    if (scope !== undefined) return scope;
    if (!hasWarned)
      log.warn(
        { metric: name, limit },
        'a metric has too many label sets for OpenTelemetry; raise its cardinality limit, or use telemetry.prometheus()',
      );
    hasWarned = true;
    return SCOPES - 1;
  };
}

function observeScope(meter: Meter, scope: number, read: () => Promise<Spread>): () => void {
  const instruments = METRICS.flatMap((metric) =>
    (metric.type === 'histogram' ? HISTOGRAM_PARTS : [undefined]).map((part) => ({
      metric,
      part,
      observable: instrumentOf(meter, metric, part),
    })),
  );
  const observe = async (result: BatchObservableResult): Promise<void> => {
    const points = await read();
    for (const { metric, part, observable } of instruments)
      for (const point of points.get(metric)?.get(scope) ?? [])
        if (point.part === part) result.observe(observable, point.value, point.labels);
  };
  const observables = instruments.map(({ observable }) => observable);
  meter.addBatchObservableCallback(observe, observables);
  return () => meter.removeBatchObservableCallback(observe, observables);
}

function instrumentOf(meter: Meter, metric: Metric, part: Point['part']): Observable {
  const name = part === undefined ? metric.name : `${metric.name}.${part}`;
  const unit = part === 'sum' ? 'seconds' : metric.unit;
  const options = { description: metric.help, ...(unit && { unit: UNITS[unit] }) };
  return metric.type === 'gauge'
    ? meter.createObservableGauge(name, options)
    : meter.createObservableCounter(name, options);
}
