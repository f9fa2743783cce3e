import { LEVELS } from 'troupe/dht';
import { expect, it } from 'vitest';
import { PROMISES, recordHistory } from './fixtures/histories.ts';

it.each(LEVELS)('keeps the promise of %s while members hang, join, crash and leave', async (level) => {
  const history = await recordHistory(level, 1);
  expect(history.operations.filter(({ outcome }) => outcome === 'ok').length).toBeGreaterThan(50);
  expect(PROMISES[level](history)).toBe('ok');
  // The same workload must be able to break a promise.
  if (level === 'weak') expect(PROMISES.causal(history)).toBe('illegal');
});
