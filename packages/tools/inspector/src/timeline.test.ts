import { expect, it } from 'vitest';
import { Timeline } from './timeline.ts';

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
