import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import { EXPLORE_SANDBOX_DEFAULTS, exploreInSandbox } from './explore-in-sandbox.ts';
import type { SandboxOptions } from './sandbox-options.ts';

const options = (argument: string, more: Partial<SandboxOptions> = {}): SandboxOptions => ({
  ...EXPLORE_SANDBOX_DEFAULTS,
  loader: new URL('../testing/loader.fixture.ts', import.meta.url).href,
  argument,
  strategy: 'mixed',
  ...more,
});

describe('an exploration in a worker thread', () => {
  it('gives the same verdicts as on the main thread', async () => {
    expect(await exploreInSandbox(options('right'), {})).toMatchObject({ verdict: 'holds', neverHeld: [] });
    expect(await exploreInSandbox(options('right'), { maxStates: 5 })).toMatchObject({ bound: 'maxStates' });
    expect(await exploreInSandbox(options('wrong'), {})).toMatchObject({
      verdict: 'violated',
      violation: { property: 'at most one is in' },
    });
  });

  it('terminates a step that hangs, and names it', async () => {
    await expect(exploreInSandbox(options('endless', { stallMilliseconds: 500 }), {})).rejects.toMatchObject({
      code: 'TROUPE_SIM_ENDLESS',
      message: expect.stringMatching(/within 500 ms: n\d receives .*grant.* from n\d/),
    });
  });

  it('terminates a step that allocates without bound', async () => {
    await expect(exploreInSandbox(options('greedy', { heapMegabytes: 128 }), {})).rejects.toMatchObject({
      code: 'TROUPE_SIM_MEMORY',
    });
  });

  it('reliably reports an unhandled rejection from a step, as seeded runs do', async () => {
    for (let time = 0; time < repetitions(5); time++)
      await expect(exploreInSandbox(options('rejects'), {})).rejects.toMatchObject({
        code: 'TROUPE_SIM_ENDED',
        message: expect.stringContaining('nobody cares'),
      });
  });

  it('rejects an invalid definition', async () => {
    await expect(exploreInSandbox(options('malformed'), {})).rejects.toMatchObject({ code: 'TROUPE_SIM_DEFINITION' });
  });
});
