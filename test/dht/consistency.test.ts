import { expect, it } from 'vitest';
import { PROMISES, recordHistory } from './fixtures/histories.ts';

// The long test covers every level.
it.each(['strong', 'causal'] as const)(
  'keeps the promise of %s while members hang, join, crash and leave',
  async (level) => {
    const history = await recordHistory(level, 1);
    expect(history.operations.filter(({ outcome }) => outcome === 'ok').length).toBeGreaterThan(50);
    expect(PROMISES[level](history)).toBe('ok');
  },
);
