import { expect, it } from 'vitest';
import { autoNodeCount } from './auto-nodes.ts';

it.each([
  [8, 16_384, 8],
  [64, 512, 3],
  [4, 100, 1],
])('%i CPU cores and %i MiB get %i nodes', (cores, mebibytes, nodes) => {
  expect(autoNodeCount(cores, mebibytes * 2 ** 20)).toBe(nodes);
});
