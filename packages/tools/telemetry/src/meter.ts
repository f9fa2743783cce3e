/**
 * Publishes the metrics as OpenTelemetry observable instruments. OpenTelemetry has no observable histogram, so a
 * histogram becomes three counters: `.bucket` (with an `le` attribute), `.sum` and `.count`.
 *
 * By default, the SDK silently merges the series of an instrument beyond 2,000, and only the application can raise that
 * limit. It applies to each instrumentation scope, so further series go to the scopes `troupe/2`, `troupe/3` and so on.
 *
 * The API cannot end a series, and with cumulative temporality the SDK repeats its last value indefinitely. A gauge that
 * disappears therefore gets a final value.
 */

import type { BatchObservableResult, Meter, Observable } from '@opentelemetry/api';
import type { Logger } from '@troupe/actors';
import { type Labels, SERIES_BUCKETS } from '@troupe/actors/host';
import { collect, METRICS, type Point } from './collection.ts';
import { HISTOGRAM_PARTS, type Metric, type NodeReading } from './metric.ts';
import { BUCKETS } from './node-report.ts';
import { SCOPE } from './open-telemetry.ts';

const UNITS = { seconds: 's', bytes: 'By' } as const;
/** The SDK reserves one of its 2,000 series for the overflow. */
const SERIES_MAX = 1_999;
const HISTOGRAMS_MAX = Math.floor(SERIES_MAX / (Math.max(BUCKETS.length, SERIES_BUCKETS.length) + 1));
const SCOPES = 16;
/** The gauges for which 0 reports a fault. Their final value is NaN. That of the others is 0, which keeps sums right. */
const ZERO_IS_FAULT = /^troupe\.(node|health|group)\./;

interface Spread {
  /** The points of each metric, by the index of their scope. */
  readonly points: ReadonlyMap<Metric, ReadonlyMap<number, readonly Point[]>>;
  /** The nodes that are up and have not answered. Their missing series have not ended. */
  readonly unresponsive: ReadonlySet<string | undefined>;
}

/** Registers the instruments. @returns a function that stops observing them */
export function observeMetrics(
  provider: { getMeter(name: string): object },
  readNodes: () => Promise<readonly NodeReading[]>,
  log: Logger,
): () => void {
  const choosers = METRICS.map((metric) => [metric, scopeChooser(metric, log)] as const);
  const spread = (readings: readonly NodeReading[]): Spread => {
    const collection = collect(readings);
    return {
      points: new Map(
        choosers.map(([metric, scopeOf]) => [metric, Map.groupBy(collection.get(metric) ?? [], scopeOf)]),
      ),
      unresponsive: new Set(readings.filter(isUnresponsive).map(({ node }) => node)),
    };
  };
  // The SDK collects all scopes concurrently, so they share one reading of the nodes.
  let pending: Promise<Spread> | undefined;
  const read = (): Promise<Spread> =>
    (pending ??= readNodes()
      .then(spread)
      .finally(() => (pending = undefined)));
  const stops = Array.from({ length: SCOPES }, (_, scope) =>
    observeScope(provider.getMeter(scope === 0 ? SCOPE : `${SCOPE}/${scope + 1}`) as Meter, scope, read),
  );
  return () => {
    for (const stop of stops) stop();
  };
}

function isUnresponsive({ isUp, parts }: NodeReading): boolean {
  return isUp && parts.some(({ type, state }) => type === 'node' && state !== 'ok');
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
      /** The labels of the gauge's series that have no final value yet. */
      open: new Map<string, Labels>(),
    })),
  );
  const report = (result: BatchObservableResult, { points, unresponsive }: Spread): void => {
    for (const { metric, part, observable, open } of instruments) {
      const missing = new Map(open);
      for (const { labels, ...point } of points.get(metric)?.get(scope) ?? []) {
        if (point.part === part) result.observe(observable, point.value, labels);
        if (metric.type !== 'gauge') continue;
        const key = JSON.stringify(labels);
        if (!missing.delete(key)) open.set(key, labels);
      }
      for (const [key, labels] of missing) {
        if (unresponsive.has(labels['node'])) continue;
        result.observe(observable, ZERO_IS_FAULT.test(metric.name) ? Number.NaN : 0, labels);
        open.delete(key);
      }
    }
  };
  const observables = instruments.map(({ observable }) => observable);
  const observe = async (result: BatchObservableResult): Promise<void> => report(result, await read());
  const finish = (result: BatchObservableResult): void => {
    report(result, { points: new Map(), unresponsive: new Set() });
    // The SDK is iterating over its callbacks, and would skip the next one.
    queueMicrotask(() => meter.removeBatchObservableCallback(finish, observables));
  };
  meter.addBatchObservableCallback(observe, observables);
  return () => {
    meter.removeBatchObservableCallback(observe, observables);
    if (instruments.some(({ open }) => open.size > 0)) meter.addBatchObservableCallback(finish, observables);
  };
}

function instrumentOf(meter: Meter, metric: Metric, part: Point['part']): Observable {
  const name = part === undefined ? metric.name : `${metric.name}.${part}`;
  const unit = part === 'sum' ? 'seconds' : metric.unit;
  const options = { description: metric.help, ...(unit && { unit: UNITS[unit] }) };
  return metric.type === 'gauge'
    ? meter.createObservableGauge(name, options)
    : meter.createObservableCounter(name, options);
}
