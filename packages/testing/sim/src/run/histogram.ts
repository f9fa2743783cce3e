/** Maps a count to the number of runs that had it. Its size does not grow with the number of runs. */
export type Histogram = Record<number, number>;

export function addHistogram(sum: Histogram, more: Histogram): void {
  for (const [count, runs] of Object.entries(more)) sum[Number(count)] = (sum[Number(count)] ?? 0) + runs;
}

/** Returns the lower median and the extremes, or `undefined` if there are no runs. */
export function summarize(histogram: Histogram): { median: number; min: number; max: number } | undefined {
  // Integer keys are listed in ascending order.
  const counts = Object.keys(histogram).map(Number);
  let left = Object.values(histogram).reduce((sum, runs) => sum + runs, 0) / 2;
  for (const median of counts) {
    left -= histogram[median] as number;
    if (left <= 0) return { median, min: counts[0] as number, max: counts.at(-1) as number };
  }
  return undefined;
}
