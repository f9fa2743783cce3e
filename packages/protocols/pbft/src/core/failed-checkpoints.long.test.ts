/** Replicas that lack the memory for a checkpoint at different times. */
import { repetitions, sweep } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Cluster, type ClusterOptions } from './cluster.fixture.ts';
import { PBFT_DEFAULTS } from './options.ts';

const K = PBFT_DEFAULTS.checkpointInterval;
/** The group skips several checkpoints in a row. */
const LARGE = 500_000;
const TIMEOUT_PERIODS = 2_000;

function group(stateBytes: number, options: ClusterOptions = {}) {
  const cluster = new Cluster({ stateBytes, authentication: 'mac', ...options });
  const { write } = cluster.client();
  let results: unknown[] = [0];
  let count = 0;
  /** Returns false if a write remains unanswered for this many periods. */
  const writeMore = (writes: number, periods: number): boolean => {
    for (const goal = count + writes; ; count++) {
      for (let left = periods; results.length === 0 && left > 0; left--) cluster.tick();
      if (results.length === 0) return false;
      expect(results).toEqual([count]);
      if (count === goal) return true;
      results = write(1);
      cluster.settle();
    }
  };
  const limitMemory = (positions: readonly number[]): void => {
    for (const [position, node] of cluster.nodes.entries()) node.isShortOfMemory = positions.includes(position);
  };
  const stable = (): number[] => cluster.each('stableCheckpoint');
  writeMore(K + 1, 1);
  return { cluster, writeMore, limitMemory, stable };
}

describe.each([1_000, LARGE])('a group with a state of %i bytes', { timeout: 120_000 }, (stateBytes) => {
  it.each(sweep([[[0]], [[3]], [[0, 1]], [[2, 3]], [[1, 2, 3]], [[0, 1, 2, 3]]]))(
    'takes checkpoints again after the replicas %j were short of memory',
    (short) => {
      const { cluster, writeMore, limitMemory, stable } = group(stateBytes);
      limitMemory(short);
      writeMore(12 * K, 20);
      const before = Math.max(...stable());
      limitMemory([]);
      expect(writeMore(40 * K, TIMEOUT_PERIODS)).toBe(true);
      cluster.tick(100);
      expect(Math.min(...stable())).toBeGreaterThan(before);
    },
  );

  it('recovers from any short series of shortages', () => {
    const phase = fc.tuple(fc.subarray([0, 1, 2, 3]), fc.integer({ min: 1, max: 5 * K }));
    const recovers = fc.property(fc.array(phase, { minLength: 2, maxLength: 4 }), (phases) => {
      const { writeMore, limitMemory, stable } = group(stateBytes);
      writeMore(stateBytes === LARGE ? 6 * K : 0, 1);
      for (const [short, writes] of phases) {
        limitMemory(short);
        writeMore(writes, 20);
      }
      const before = Math.max(...stable());
      limitMemory([]);
      expect(writeMore(14 * K, TIMEOUT_PERIODS)).toBe(true);
      expect(Math.max(...stable())).toBeGreaterThan(before);
    });
    return fc.assert(recovers, {
      numRuns: repetitions(8),
      examples: [
        [
          [
            [[0, 2], 254],
            [[2, 3], K],
          ],
        ],
      ],
    });
  });
});

it('agrees on the next checkpoints after two backups have missed one', { timeout: 60_000 }, () => {
  const { cluster, writeMore, limitMemory } = group(LARGE);
  const checkpoints = (position: number): number[] =>
    cluster.sentOf('checkpoint', position).map(({ sequence }) => sequence);
  cluster.tick(20);
  limitMemory([2, 3]);
  while (checkpoints(0).at(-1) === K) expect(writeMore(K, 1)).toBe(true);
  limitMemory([]);
  expect(writeMore(30 * K, TIMEOUT_PERIODS)).toBe(true);
  expect(checkpoints(2).length).toBeGreaterThan(2);
  expect(checkpoints(0)).toEqual(expect.arrayContaining(checkpoints(2)));
});

it('recovers if the window is not a multiple of the interval', () => {
  const { writeMore, limitMemory } = group(1_000, { checkpointInterval: 4, logWindow: 10 });
  limitMemory([2, 3]);
  expect(writeMore(40, 20)).toBe(false);
  limitMemory([]);
  expect(writeMore(40, TIMEOUT_PERIODS)).toBe(true);
});

it('keeps the long interval while one backup is short of memory', { timeout: 60_000 }, () => {
  const { cluster, writeMore, limitMemory } = group(LARGE);
  limitMemory([3]);
  for (let left = 24; left > 0; left--) {
    writeMore(K, 1);
    cluster.tick(10);
  }
  expect(cluster.node(1).indications.filter(({ kind }) => kind === 'checkpoint-stable').length).toBeLessThan(8);
});
