import { SANDBOX_DEFAULTS, simulate } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { SIMULATION_NAMES } from './registry.ts';
import { load } from './runnable.ts';

/** Seeds per protocol. Every fiftieth seed is run twice to check determinism. */
const SEEDS = Number(process.env['TROUPE_SIM_SEEDS'] ?? 101);

describe.each(SIMULATION_NAMES)('the simulation of %s', (name) => {
  it('has a valid definition', async () => {
    expect((await load({ simulation: name })).name).toBe(name);
  });

  it('is deterministic, violates no property and reaches every "sometimes" condition', async () => {
    const loader = new URL('./runnable.ts', import.meta.url).href;
    const argument = { simulation: name };
    const { found, tally } = await simulate({
      ...SANDBOX_DEFAULTS,
      loader,
      argument,
      strategy: 'mixed',
      from: 0,
      seeds: SEEDS,
      workers: 1,
    });
    expect(found).toBeUndefined();
    expect(tally.seeds).toBe(SEEDS);
    expect(Object.entries(tally.sometimes).filter(([, times]) => times === 0)).toEqual([]);
  });
});
