import { expect, it } from 'vitest';
import { IdleWatches } from './idle-watches.ts';
import { bounds } from './key-range.ts';

it.each([true, false])('pauses after the changes of other keys only with a long history (%s)', async (isLong) => {
  let pauses = 0;
  const watches = new IdleWatches({
    async *follow(_range, cursor) {
      for (const key of ['other', 'own']) {
        const changes = [{ kind: 'put', key, value: null, revision: ++cursor.after } as const];
        yield { kind: 'changes', changes, after: cursor.after, ...(isLong && { hasLongHistory: true }) };
      }
    },
    isCompacted: () => false,
    now: () => 0,
    sleep: async () => void pauses++,
  });
  watches.open = 1_000;
  const cursor = { after: 0, fingerprints: [] };
  expect(await watches.wait(bounds({ prefix: 'own' }), cursor, {})).toBe(true);
  expect([cursor.after, pauses]).toEqual([1, isLong ? 1 : 0]);
});
