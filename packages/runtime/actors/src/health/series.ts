/** Counters and histograms that services update on their hot paths. An update is a few additions, and sets no timer. */

/** The upper bounds of the histograms of services, in seconds. */
export const SERIES_BUCKETS: readonly number[] = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300,
];

/** The most label sets that one node exports for one metric. */
export const LABEL_SETS_MAX = 1_000;

/** The labels of a series, other than `node`. */
export type Labels = Readonly<Record<string, string>>;

/** The value of one series. `@troupe/telemetry` lists the metrics. */
export interface MetricSample {
  /** The OpenTelemetry name. */
  readonly metric: string;
  /** The labels, other than `node`. */
  readonly labels: Labels;
  /** For a histogram, the sum in seconds. */
  readonly value: number;
  /** For a histogram, the count in each bucket alone. The last element counts the values above all bounds. */
  readonly buckets?: readonly number[];
}

/** One metric with one set of labels, on one node. */
export class Series implements MetricSample {
  readonly metric: string;
  readonly labels: Labels;
  /** A counter or a gauge changes this directly. */
  value = 0;
  /** The number of holders. They increase it in `SeriesTable.acquire`, and decrease it when they are done. */
  holders = 0;
  buckets?: number[];

  constructor(metric: string, labels: Labels) {
    this.metric = metric;
    this.labels = labels;
  }

  /** Adds a duration to a histogram. */
  observe(milliseconds: number): void {
    const seconds = Math.max(0, milliseconds) / 1_000;
    let bucket = 0;
    while (bucket < SERIES_BUCKETS.length && seconds > (SERIES_BUCKETS[bucket] as number)) bucket++;
    const buckets = (this.buckets ??= new Array<number>(SERIES_BUCKETS.length + 1).fill(0));
    (buckets[bucket] as number)++;
    this.value += seconds;
  }
}

/** The series of one node. They outlive their holders, so that a counter continues when a handle is opened again. */
export class SeriesTable {
  private readonly metrics = new Map<string, Map<string, Series>>();

  /**
   * Returns a series, and counts the caller as a holder. A full metric drops its oldest series that has no holder. If
   * there is none, the result is not exported.
   */
  acquire(metric: string, labels: Labels): Series {
    let all = this.metrics.get(metric);
    if (all === undefined) this.metrics.set(metric, (all = new Map()));
    const key = JSON.stringify(labels);
    const series = all.get(key) ?? new Series(metric, labels);
    series.holders++;
    if (all.has(key)) return series;
    const unused = all.size >= LABEL_SETS_MAX ? all.entries().find(([, { holders }]) => holders === 0) : undefined;
    if (unused !== undefined) all.delete(unused[0]);
    // One more than the limit lets the exporter see that the metric is incomplete.
    if (all.size <= LABEL_SETS_MAX) all.set(key, series);
    return series;
  }

  /** Copies the current values. */
  read(): MetricSample[] {
    return [...this.metrics.values()].flatMap((all) =>
      Array.from(all.values(), ({ metric, labels, value, buckets }) => ({
        metric,
        labels,
        value,
        ...(buckets && { buckets: [...buckets] }),
      })),
    );
  }
}
