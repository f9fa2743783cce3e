import { expect, it } from 'vitest';
import { configurationOf, type RaftStatus } from '../../index.ts';
import { isComplete } from './leaderless-copy.ts';

const IDS = ['a', 'b', 'c'];
const base = { role: 'follower', term: 3, commitTerm: 2, lastApplied: 5, durableIndex: 5, durableTerm: 2 };
const ahead = { durableIndex: 6 };
const later = { durableIndex: 6, durableTerm: 3 };

it.each([
  ['a majority has no later entry', true, [{}, {}, ahead]],
  ['a majority has a later entry', false, [{}, ahead, ahead]],
  ['a member that is down may have a later entry too', false, [{}, ahead]],
  ['the member has restarted', false, [{ lastApplied: 0 }, {}, {}]],
  ['the member led the term of the later entries', true, [{ resignedTerm: 2 }, ahead, ahead]],
  ['the member led an earlier term', false, [{ resignedTerm: 1 }, ahead, ahead]],
  ['another leader may have committed since', false, [{ resignedTerm: 2 }, later, later]],
])('if %s, the proof of completeness is %s', (_, expected, members) => {
  const configuration = configurationOf(IDS as never);
  const all = members.map((own, at) => ({ ...base, configuration, self: IDS[at], ...own }) as RaftStatus);
  expect(isComplete(all[0] as RaftStatus, all)).toBe(expected);
});
