import { describe, expect, it } from 'vitest';
import { createDoorbellMemory, Doorbell } from './doorbell.ts';
import { Polling } from './polling.ts';

/** The rest of the polling policy is tested in pump.test.ts. */
describe('a spin', () => {
  function spinning(): Polling {
    const polling = new Polling(new Doorbell(createDoorbellMemory(1), 0, () => {}), { cores: 2 });
    polling.found();
    expect(polling.polls(1_000)).toBe(true);
    return polling;
  }

  it('counts as successful if work arrives before its deadline', () => {
    const polling = spinning();
    expect(polling.shouldContinue(1_000.01)).toBe(true);
    polling.found();
    expect(polling).toMatchObject({ spinsPaid: 1, spinsLost: 0 });
  });

  it('counts as unsuccessful if only the final check before sleeping finds work', () => {
    const polling = spinning();
    expect(polling.shouldContinue(1_001)).toBe(false);
    expect(polling.isDue).toBe(false);
    polling.found();
    expect(polling).toMatchObject({ spinsPaid: 0, spinsLost: 1 });
  });
});
