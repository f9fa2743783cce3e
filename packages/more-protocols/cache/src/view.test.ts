import { describe, expect, it } from 'vitest';
import { nextView, type Report, type View } from './view.ts';

const settings = { voters: [{ id: 'a' }, { id: 'b' }, { id: 'c' }], n: 2 };
const report = (id: string, view?: View, incarnation = id): Report => ({
  id,
  incarnation,
  view,
  filled: [],
  unsettled: new Map(),
});
const next = (number: number, ...reports: Report[]): View =>
  nextView(settings, { id: `v${number}`, number }, reports).view;
const first = next(1, report('a'), report('b'), report('c'));
const holds = (view: View, id: string): boolean => view.placements.some(({ holders }) => holders.includes(id));

describe('the next view', () => {
  it('makes a member that was left out a learner', () => {
    const second = next(2, report('a', first), report('b', first));
    const third = next(3, report('a', second), report('b', second), report('c', first));
    expect([holds(third, 'c'), third.placements.every(({ origin }) => origin === 1)]).toEqual([false, true]);
  });

  it('starts empty if restarted voters may have served without the others', () => {
    expect(next(2, report('a', first), report('b', undefined, 'b2'), report('c', first)).lineage).toBe('v1');
    expect(next(2, report('a', first), report('b', undefined, 'b2'), report('c', undefined, 'c2')).lineage).toBe('v2');
  });

  it('does not trust the copy of a member that missed the view which emptied its partition', () => {
    const emptied = { origin: 2, holders: ['a', 'b'], learners: [] };
    const second = { ...first, id: 'v2', number: 2, placements: first.placements.map(() => emptied) };
    expect(holds(next(3, report('a', second), report('b', first)), 'b')).toBe(false);
  });

  it('puts the replicas of a partition in different zones', () => {
    const voters = [...'abcd'].map((id) => ({ id, zone: id < 'c' ? 'east' : 'west' }));
    const { view } = nextView(
      { voters, n: 2 },
      { id: 'v1', number: 1 },
      voters.map(({ id }) => report(id)),
    );
    expect(new Set(view.placements.map(({ holders }) => holders.filter((id) => id < 'c').length))).toEqual(
      new Set([1]),
    );
  });
});
