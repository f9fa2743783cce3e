import { expect, it } from 'vitest';
import { A, logOf, Member } from '../by-hand.fixture.ts';

const LOG = Array.from({ length: 25 }, () => 1);

it('a long log is applied in small batches, so that a slow machine does not block its thread', () => {
  for (const [options, batches] of [
    [{}, [4, 4, 4, 4, 4, 4, 1]],
    [{ appendBytesMax: 3 * 72 }, [3, 3, 3, 3, 3, 3, 3, 3, 1]],
  ] as const) {
    const member = new Member(A, { nodes: [A], term: 1, log: logOf(...LOG), ...options }).standForElection();
    expect(member.applied).toEqual(LOG.map((term, index) => `${term}:${index + 1}`));
    expect(member.batches).toEqual(batches);
  }
});

it('a proposal that spans several batches gets all its results in order', () => {
  const member = new Member(A, { nodes: [A] }).standForElection();
  const commands = LOG.map((data) => ({ data, bytes: 8 }));
  const id = member.request({ kind: 'propose', commands });
  expect(member.batches).toEqual([4, 4, 4, 4, 4, 4, 1]);
  expect(member.reply(id, 'committed').results).toEqual(LOG.map((_, index) => index + 1));
});
