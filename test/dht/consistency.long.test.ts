import { LEVELS } from '@troupe/dht/service';
import { expect, it } from 'vitest';
import { PROMISES, recordHistory } from './fixtures/histories.ts';

const SEEDS = process.env['TROUPE_LONG'] === 'short' ? 1 : 10;

it.each(LEVELS)('keeps the promise of %s under many schedules', async (level) => {
  for (let seed = 2; seed < 2 + SEEDS; seed++) {
    expect([seed, PROMISES[level](await recordHistory(level, seed))]).toEqual([seed, 'ok']);
  }
});

it('has a workload that can break a promise: weak is not causal', async () => {
  let verdict = 'ok';
  for (let seed = 1; verdict === 'ok' && seed <= 20; seed++)
    verdict = PROMISES.causal(await recordHistory('weak', seed));
  expect(verdict).toBe('illegal');
});
