import { nodeId, stack } from '@troupe/protocol';
import { TestNetwork } from '@troupe/protocol/testing';
import { eventualLeaderDetector } from 'troupe/broadcast';
import { expect, it } from 'vitest';
import { PhiAccrualDetector, phiAccrualFailureDetector } from '../index.ts';

/** Returns a detector whose last heartbeat came at time 0, after the given intervals repeated many times. */
function trained(intervals: readonly number[]): PhiAccrualDetector {
  const detector = new PhiAccrualDetector({ windowSize: 100 });
  let now = -100 * intervals.reduce((sum, interval) => sum + interval);
  for (let round = 0; round < 100; round++) for (const interval of intervals) detector.heartbeat((now += interval));
  return detector;
}

it('follows the tail of the normal distribution', () => {
  const detector = trained([800, 1_200]);
  const tails = [0.5, 0.158655, 0.02275, 0.00135];
  for (const [deviations, tail] of tails.entries())
    expect(detector.phi(1_000 + 200 * deviations)).toBeCloseTo(-Math.log10(tail), 1);
  expect(Number.isFinite(detector.phi(1e9))).toBe(true);
});

it('waits longer for a peer with irregular heartbeats', () => {
  expect([trained([1_000]).isAvailable(2_000), trained([500, 1_500]).isAvailable(2_000)]).toEqual([false, true]);
});

it('adapts to a slower peer, but not to one outage', () => {
  expect(trained([30_000]).isAvailable(30_000)).toBe(true);
  const detector = trained([1_000]);
  detector.heartbeat(3_600_000);
  expect(detector.isAvailable(3_602_000)).toBe(false);
});

it('rejects invalid settings and times', () => {
  const invalid = expect.objectContaining({ code: 'TROUPE_CORE_OPTIONS' });
  expect(() => new PhiAccrualDetector({ deviationMin: 0 })).toThrow(invalid);
  expect(() => new PhiAccrualDetector().heartbeat(Number.NaN)).toThrow(invalid);
});

it('drives the eventual leader detector', () => {
  const network = new TestNetwork(stack(eventualLeaderDetector, phiAccrualFailureDetector), {
    seed: 1,
    nodes: 2,
    options: (self, nodes) => ({ self, nodes }),
  });
  network.after(10_000, () => network.crash(nodeId('n1')));
  network.after(20_000, () => network.restart(nodeId('n1')));
  network.run(30_000);
  const leaders = network.log.flatMap((entry) =>
    entry.kind === 'indication' && entry.node === 'n2' ? [entry.indication] : [],
  );
  expect(leaders).toEqual(['n1', 'n2', 'n1'].map((leader) => ({ kind: 'trust', leader })));
});
