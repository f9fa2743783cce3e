import { SANDBOX_DEFAULTS, simulate } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { SIMULATION_NAMES } from '../../packages/tools/simulations/src/registry.ts';
import { load } from '../../packages/tools/simulations/src/runnable.ts';

/** Each seed of these simulations takes seconds. */
const FEWER_SEEDS: Readonly<Record<string, number>> = {
  deployment: 51,
  model: 51,
  replacement: 51,
  rollout: 51,
  stack: 51,
  standalone: 51,
};

/** CI's own seeds reach the conditions, so the short form checks only determinism. */
const IS_SHORT = process.env['TROUPE_LONG'] === 'short';

describe.each(SIMULATION_NAMES)('the simulation of %s', (name) => {
  // Every fiftieth seed is run twice to check determinism.
  const seeds = Number(process.env['TROUPE_SIM_SEEDS'] ?? (IS_SHORT ? 1 : (FEWER_SEEDS[name] ?? 101)));

  it('has a valid definition', async () => {
    expect((await load({ simulation: name })).name).toBe(name);
  });

  it('is deterministic, violates no property and reaches every "sometimes" condition', async () => {
    const loader = new URL('../../packages/tools/simulations/src/runnable.ts', import.meta.url).href;
    const argument = { simulation: name };
    const { found, tally } = await simulate({
      ...SANDBOX_DEFAULTS,
      loader,
      argument,
      strategy: 'mixed',
      from: 0,
      seeds,
      maxSeeds: IS_SHORT ? seeds : 20 * seeds,
      workers: 1,
    });
    expect(found).toBeUndefined();
    expect(tally.seeds).toBeGreaterThanOrEqual(seeds);
    if (!IS_SHORT) expect(Object.entries(tally.sometimes).filter(([, times]) => times === 0)).toEqual([]);
  }, 3_600_000);
});
