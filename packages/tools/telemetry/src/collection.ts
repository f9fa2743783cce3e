/** Turns the readings of all nodes into series that are safe to export. Label values are the application's text. */

import { hash } from 'node:crypto';
import { LABEL_SETS_MAX, type Labels } from '@troupe/actors/host';
import type { Metric, NodeReading, Sample } from './metric.ts';
import { NODE_METRICS } from './node-metrics.ts';
import { SERVICE_METRICS } from './service-metrics.ts';

/** A sample with all its labels. */
export type Point = Pick<Sample, 'value' | 'part'> & { readonly labels: Labels };

/** The points of every metric, in the order of `METRICS`. */
export type Collection = ReadonlyMap<Metric, readonly Point[]>;

const LABEL_LENGTH_MAX = 256;
const HASH_LENGTH = 12;

const TRUNCATED: Metric = {
  name: 'troupe.metrics.truncated',
  type: 'gauge',
  help: `1 if a node has more than ${LABEL_SETS_MAX} label sets for a metric, so that some are left out.`,
  samples: () => [],
};

export const METRICS: readonly Metric[] = [...NODE_METRICS, ...SERVICE_METRICS, TRUNCATED];

export function collect(readings: readonly NodeReading[]): Collection {
  const all = new Map(METRICS.map((metric) => [metric, [] as Point[]]));
  for (const [metric, points] of all)
    for (const reading of readings) {
      const node = bounded(reading.node);
      if (!addPoints(points, node, metric.samples(reading)))
        all.get(TRUNCATED)?.push({ value: 1, labels: { node, metric: metric.name } });
    }
  return all;
}

/** Prometheus rejects a series that occurs twice, so only the first counts. @returns false if there were too many */
function addPoints(points: Point[], node: string, samples: readonly Sample[]): boolean {
  const seen = new Set<string>();
  let labels: Labels | undefined;
  for (const [index, { value, part, le, labels: given }] of samples.entries()) {
    if (part === undefined || given !== samples[index - 1]?.labels) {
      const own = Object.entries(given ?? {}).map(([name, text]) => [name, bounded(text)]);
      const key = JSON.stringify(own);
      labels = seen.has(key) ? undefined : { node, ...Object.fromEntries(own) };
      if (seen.add(key).size > LABEL_SETS_MAX) return false;
    }
    if (labels !== undefined) points.push({ value, ...(part && { part }), labels: le ? { ...labels, le } : labels });
  }
  return true;
}

/** Shortens long text, and replaces lone surrogates, which UTF-8 cannot encode. A hash keeps such values distinct. */
function bounded(text: string): string {
  if (text.length <= LABEL_LENGTH_MAX && text.isWellFormed()) return text;
  const digest = hash('sha256', JSON.stringify(text)).slice(0, HASH_LENGTH);
  return `${text.slice(0, LABEL_LENGTH_MAX - HASH_LENGTH - 1).toWellFormed()}~${digest}`;
}
