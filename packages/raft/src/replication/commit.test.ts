import { expect, it } from 'vitest';
import { A, logOf, Member } from '../by-hand.fixture.ts';

const LOG = Array.from({ length: 25 }, () => 1);

it('a machine is given a long log in small batches: it has its thread to itself for none for long, also where it is slow', () => {
  for (const [options, batches] of [
    [{}, [4, 4, 4, 4, 4, 4, 1]],
    [{ appendBytesMax: 3 * 72 }, [3, 3, 3, 3, 3, 3, 3, 3, 1]],
  ] as const) {
    const member = new Member(A, { nodes: [A], term: 1, log: logOf(...LOG), ...options }).standForElection();
    expect(member.applied).toEqual(LOG.map((term, index) => `${term}:${index + 1}`));
    expect(member.batches).toEqual(batches);
  }
});

it('who proposed more than one batch gets all results, in order', () => {
  const member = new Member(A, { nodes: [A] }).standForElection();
  const commands = LOG.map((data) => ({ data, bytes: 8 }));
  const id = member.request({ kind: 'propose', commands });
  expect(member.batches).toEqual([4, 4, 4, 4, 4, 4, 1]);
  expect(member.reply(id, 'committed').results).toEqual(LOG.map((_, index) => index + 1));
});
