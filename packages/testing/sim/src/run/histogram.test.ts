import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { addHistogram, type Histogram, summarize } from './histogram.ts';

test('a histogram gives the lower median and the extremes of the counts added to it', async () => {
  await fc.assert(
    fc.property(fc.array(fc.oneof(fc.nat(3), fc.nat())), (counts) => {
      const histogram: Histogram = {};
      for (const count of counts) addHistogram(histogram, { [count]: 1 });
      const sorted = counts.toSorted((a, b) => a - b);
      const expected = { median: sorted[(sorted.length - 1) >> 1], min: sorted[0], max: sorted.at(-1) };
      expect(summarize(histogram)).toEqual(counts.length === 0 ? undefined : expected);
    }),
  );
});
