import type { Ticks } from '@troupe/protocol';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { LogIndex } from '../state-machine.ts';
import { type Change, ChangeHistory } from './change-history.ts';
import { keyValue } from './key-value.ts';

describe('a query for changes that have been dropped', () => {
  const machine = keyValue({ changesMax: 4 });
  const at = { index: 1 as LogIndex, time: 0 as Ticks };
  const watch = { kind: 'changes', after: 1, from: 'config/', to: 'config0' } as const;
  const after = (keys: readonly string[]) => {
    const state = machine.create();
    for (const key of ['config/a', ...keys, 'config/b']) machine.apply(state, { kind: 'put', key, value: 0 }, at);
    return state;
  };
  const others = (count: number): string[] =>
    Array.from({ length: count }, (_, n) => (n % 2 === 0 ? `a/${n}` : `z/${n}`));

  it('skips them if they were all to other keys', () => {
    expect(machine.query(after(others(67)), watch)).toMatchObject({ changes: [{ key: 'config/b' }], after: 69 });
  });

  it.each([0, 1, 30, 56])('is compacted if number %i of them was to a watched key', (position) => {
    const state = after(others(60).with(position, 'config/c'));
    expect(machine.query(state, watch)).toMatchObject({ kind: 'compacted' });
  });

  it('is compacted once their keys have been dropped too, or the machine was restored', () => {
    for (const count of [68, 500])
      expect(machine.query(after(others(count)), watch)).toMatchObject({ kind: 'compacted' });
    const restored = machine.restore(machine.snapshot(after(others(20))));
    expect(machine.query(restored, watch)).toMatchObject({ kind: 'compacted' });
  });
});

describe('the history of changes', () => {
  it('is complete although a wrapping machine takes revisions', () => {
    const machine = keyValue();
    const state = machine.create();
    for (const key of ['a', 'b', 'c']) {
      state.revision += 2;
      machine.apply(state, { kind: 'put', key, value: 0 }, { index: 1 as LogIndex, time: 0 as Ticks });
    }
    const changes = [3, 6, 9].map((revision) => ({ revision }));
    expect(machine.query(state, { kind: 'changes', after: 0 })).toMatchObject({ changes });
    expect(machine.query(state, { kind: 'changes', after: 4 })).toMatchObject({ changes: changes.slice(1) });
  });

  it('gives the snapshots and answers of release 0.6, which drops it at each revision that a wrapper takes', async () => {
    const steps = fc.array(fc.record({ gap: fc.constantFrom(0, 0, 1, 3), size: fc.nat(400) }), { maxLength: 30 });
    await fc.assert(
      fc.property(steps, (all) => {
        const machine = keyValue({ changesMax: 6, changesBytesMax: 400 });
        const [state, former] = [machine.create(), machine.create()];
        for (const { gap, size } of all) {
          state.revision = former.revision += gap;
          if (gap > 0) former.changes.skipTo(former.revision);
          const put = { kind: 'put', key: 'a', value: 'x'.repeat(size > 350 ? size : 1) } as const;
          for (const each of [state, former]) machine.apply(each, put, { index: 1 as LogIndex, time: 0 as Ticks });
          expect(machine.snapshot(state)).toEqual(machine.snapshot(former));
          const query = { kind: 'changes', after: former.changes.forgotten, fingerprints: [] } as const;
          expect(machine.query(state, query)).toEqual(machine.query(former, query));
        }
      }),
    );
  });

  it('is read in answers of at most 4 MiB', () => {
    const machine = keyValue({ changesBytesMax: 1 << 26 });
    const state = machine.create();
    const put = { kind: 'put', key: 'a', value: 'x'.repeat(1_000_000) } as const;
    for (let count = 0; count < 10; count++) machine.apply(state, put, { index: 1 as LogIndex, time: 0 as Ticks });
    const ends = [0, 4, 8].map(
      (after) => (machine.query(state, { kind: 'changes', after }) as { after: number }).after,
    );
    expect(ends).toEqual([4, 8, 10]);
  });

  it.each([0, 2 ** 31 - 20, 2 ** 32 - 20, 2 ** 52])(
    'keeps the latest changes that fit, from revision %i',
    async (first) => {
      const sizes = fc.array(fc.integer({ min: 1, max: 60 }), { maxLength: 200, size: 'max' });
      await fc.assert(
        fc.property(fc.integer({ min: 1, max: 40 }), fc.integer({ min: 50, max: 900 }), sizes, (count, bytes, all) => {
          const history = new ChangeHistory<Change>(count, bytes);
          history.skipTo(first);
          const expected: Change[] = [];
          let [revision, forgotten] = [first, first];
          for (const [at, size] of all.entries()) {
            revision += size === 60 ? 1_000 : 1;
            const change = { key: `${at}`, revision, bytes: size };
            history.add(change);
            expected.push(change);
            while (expected.length > count || expected.reduce((sum, each) => sum + each.bytes, 0) > bytes)
              forgotten = (expected.shift() as Change).revision;
            expect(history.forgotten).toBe(forgotten);
          }
          expect([...history.after(0)]).toEqual(expected);
          for (const after of [forgotten + 3, revision - 500, revision])
            expect([...history.after(after)]).toEqual(expected.filter((change) => change.revision > after));
        }),
      );
    },
  );
});
