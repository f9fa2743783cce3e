/** Writes metrics in the Prometheus text exposition format, version 0.0.4. */

import type { Collection } from './collection.ts';

/** The `Content-Type` of the text that `Telemetry.prometheus` returns. */
export const PROMETHEUS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

const SUFFIXES = { counter: '_total', gauge: '', histogram: '_seconds' } as const;

const escaped = (value: string): string => value.replace(/[\\"\n]/g, (char) => (char === '\n' ? '\\n' : `\\${char}`));

export function prometheusText(collection: Collection): string {
  const lines: string[] = [];
  for (const [metric, points] of collection) {
    const name = metric.name.replaceAll('.', '_') + (metric.unit ? `_${metric.unit}` : SUFFIXES[metric.type]);
    lines.push(`# HELP ${name} ${metric.help}`, `# TYPE ${name} ${metric.type}`);
    for (const { value, labels, part } of points) {
      const pairs = Object.entries(labels).map(([key, text]) => `${key}="${escaped(text)}"`);
      lines.push(`${name}${part === undefined ? '' : `_${part}`}{${pairs.join(',')}} ${value}`);
    }
  }
  return `${lines.join('\n')}\n`;
}
