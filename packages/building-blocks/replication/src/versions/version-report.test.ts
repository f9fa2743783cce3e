import { expect, it } from 'vitest';
import { foundingIn, isReport, runningIn } from './version-report.ts';

const REPORT = { kind: 'version', oldest: 1, latest: 2, running: 1, oldestNeeded: 1, isReplaying: false, hashes: [] };
const reportsOf = (...changes: object[]) =>
  new Map(changes.map((each, at) => [`${at}`, { ...REPORT, ...each } as never]));
const fresh = (to: number, removed: string[] = []) => ({ running: null, founding: { to, founds: true, removed } });

it.each([
  { running: 1.5 },
  { running: undefined },
  { latest: '2' },
  { hashes: null },
  { problem: {} },
  { founding: { removed: 1 } },
])('drops a report with %o', (change) => {
  expect([isReport(REPORT), isReport({ ...REPORT, ...change }), isReport(null)]).toEqual([true, false, false]);
});

it('believes a version only if a correct member has reached it', () => {
  expect(runningIn(reportsOf({ running: 9 }, {}, {}, {}), 1)).toBe(1);
  expect(runningIn(reportsOf({ running: 2 }, { running: 2 }, {}, {}), 1)).toBe(2);
  expect(runningIn(reportsOf({}, fresh(2), fresh(2), fresh(2)), 1)).toBeUndefined();
});

it('founds a group with the lowest entry of a correct member, if a quorum is new', () => {
  expect(foundingIn(reportsOf(fresh(3), fresh(2), fresh(3)), 0, 2)?.to).toBe(2);
  for (const lie of [fresh(2), fresh(3, ['deposit'])])
    expect(foundingIn(reportsOf(lie, fresh(3), fresh(3), fresh(3)), 1, 3)).toEqual(fresh(3).founding);
  expect(foundingIn(reportsOf(fresh(2), fresh(2), {}, {}), 1, 3)).toBeUndefined();
});
