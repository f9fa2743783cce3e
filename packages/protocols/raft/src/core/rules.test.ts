/** A mistake in the shipped rules themselves trips an assertion. A rule that a user replaces is left to the checkers. */
import { afterEach, expect, test, vi } from 'vitest';
import { A, at, B, C, Group, ids, logOf, Member, term } from './by-hand.fixture.ts';
import { heartbeat, requestVote, vote } from './paper-messages.fixture.ts';
import { RULES } from './rules.ts';

afterEach(() => void vi.restoreAllMocks());

test('a second vote in one term trips an assertion', () => {
  vi.spyOn(RULES, 'mayVoteFor').mockReturnValue(true);
  const member = new Member(A).missLeader().receive(B, requestVote(5));
  expect(() => member.receive(C, requestVote(5))).toThrow('one vote in a term');
});

test('committing an entry of an earlier term by counting replicas trips an assertion', () => {
  vi.spyOn(RULES, 'mayCommit').mockReturnValue(true);
  const group = new Group(ids(3), (id) => ({ log: id === A ? logOf(1, 2) : logOf(1), term: 3 }));
  const leader = group.member(A).standForElection().receive(B, vote(4));
  const follower = group.member(B);
  follower.receive(A, heartbeat(4, { prevLogIndex: at(1), prevLogTerm: term(1), entries: logOf(1, 2).slice(1) }));
  const [reply] = follower.take('append-entries-reply');
  expect(() => leader.receive(B, reply!.message)).toThrow('an entry of its own term');
});
