import { expect, it } from 'vitest';
import { Timeline, WINDOW } from './timeline.ts';

const replica = (id: string, role: string, term: number, epoch?: number) => ({ id, role, term, epoch });

it('follows the primary and keeps its elections when views start again in a new epoch', () => {
  const timeline = new Timeline();
  const leaders = [
    [replica('a', 'backup', 5), replica('b', 'primary', 5)],
    // b has not learned of the change yet.
    [replica('a', 'state-transfer', 0, 1), replica('b', 'primary', 5)],
    [replica('a', 'primary', 0, 1), replica('b', 'primary', 5)],
    [replica('a', 'primary', 0, 1), replica('b', 'backup', 0, 1)],
    [replica('a', 'primary', 0, 1), replica('b', 'primary', 1, 1)],
  ].map((members, at) => {
    timeline.add({ members }, at);
    return timeline.leader?.id;
  });
  expect(leaders).toEqual(['b', undefined, 'a', 'a', 'b']);
  expect(timeline.elections).toMatchObject([
    { id: 'b', epoch: 1, term: 1 },
    { id: 'a', epoch: 1, term: 0 },
    { id: 'b', epoch: undefined, term: 5 },
  ]);
});

it('ends the role of a leader that is removed, and forgets a member that stays away', () => {
  const timeline = new Timeline();
  const without = { members: [replica('b', 'leader', 2)] };
  timeline.add({ members: [replica('a', 'leader', 1), replica('b', 'follower', 1)] }, 0);
  timeline.add(without, 1);
  timeline.add({ members: [replica('a', 'follower', 2), replica('b', 'leader', 2)] }, 2);
  expect(timeline.roles.get('a')).toEqual(['leader', undefined, 'follower'].map((role, at) => ({ at, role })));
  for (const at of [3, 4 + WINDOW]) timeline.add(without, at);
  expect([...timeline.roles.keys()]).toEqual(['b']);
});
