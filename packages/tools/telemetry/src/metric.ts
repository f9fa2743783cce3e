/** What a metric is. Both the OpenTelemetry instruments and the Prometheus text are derived from a table of these. */

import type { Counters, Health, HealthPart } from '@troupe/actors';
import type { Labels, MetricSample } from '@troupe/actors/host';
import type { NodeReport } from './node-report.ts';

/** Everything that is known about one node at a collection. */
export interface NodeReading extends NodeReport {
  readonly node: string;
  readonly isUp: boolean;
  readonly counters: Counters;
  /** The health of the process, on the main node only. */
  readonly health: Health | undefined;
  /** The parts of the health report that belong to the node. */
  readonly parts: readonly HealthPart[];
  /** What the node's services have reported. */
  readonly services: readonly MetricSample[];
}

export interface Sample {
  readonly value: number;
  /** The labels other than `node`. */
  readonly labels?: Labels;
  /** The series of a histogram that the sample belongs to. */
  readonly part?: (typeof HISTOGRAM_PARTS)[number];
  /** The upper bound of a bucket. */
  readonly le?: string;
}

export interface Metric {
  /** The OpenTelemetry name. */
  readonly name: string;
  /** A histogram measures seconds. */
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** The unit of a gauge that does not count things. */
  readonly unit?: 'seconds' | 'bytes';
  readonly help: string;
  /** The samples of one histogram are consecutive, and share their `labels` object. */
  samples(reading: NodeReading): readonly Sample[];
}

export const HISTOGRAM_PARTS = ['bucket', 'sum', 'count'] as const;

/** @param counts The count in each bucket alone. Missing elements are 0. */
export function histogram(labels: Labels, bounds: readonly number[], counts: readonly number[], sum: number): Sample[] {
  let count = 0;
  const cumulative = [...bounds, '+Inf'].map((bound, index): Sample => {
    count += counts[index] ?? 0;
    return { part: 'bucket', value: count, labels, le: String(bound) };
  });
  return [...cumulative, { part: 'sum', value: sum, labels }, { part: 'count', value: count, labels }];
}
