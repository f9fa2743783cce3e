import { explore } from '@troupe/sim';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';

const loaded = await loadSimulation('pbft');

describe('PBFT, explored with four replicas, one request and an equivocating primary', () => {
  it('agrees in every state', { timeout: 120_000 }, () => {
    expect(explore(loaded.simulation)).toMatchObject({ verdict: 'holds', states: 64_455, depth: 23, neverHeld: [] });
  });

  it('finds a view change that drops a prepared batch', { timeout: 120_000 }, () => {
    expect(explore(injectBug(loaded, 'pbft-2')).violation?.why).toContain('entered view 1 without the committed batch');
  });
});
