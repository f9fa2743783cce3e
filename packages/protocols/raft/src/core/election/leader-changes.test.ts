import { describe, expect, it } from 'vitest';
import { A, B, C, Group, Member, term } from '../by-hand.fixture.ts';
import { TERM_STEP_MAX } from '../messages/on-message.ts';

describe('log time after a leader change', () => {
  const pass = (group: Group, ticks: number): void => {
    for (const member of group.members.values()) member.now += ticks;
  };

  it('includes the time for which the previous leader was idle, but not the time without a leader', () => {
    const group = new Group([A, B, C]);
    const a = group.elect(A);
    pass(group, 100);
    group.beat(a);
    pass(group, 5_000);
    expect(group.elect(B).entries.at(-1)?.time).toBe(100);
  });

  it('does not count time from before the last entry twice', () => {
    const group = new Group([A, B, C]);
    const a = group.elect(A);
    pass(group, 100);
    a.propose('x');
    group.deliver();
    pass(group, 30);
    group.beat(a);
    expect(group.elect(B).entries.at(-1)?.time).toBe(130);
  });
});

describe('made-up terms', () => {
  it.each([true, false])('do not split a group, even if they add up (preVote: %s)', (preVote) => {
    const group = new Group([A, B, C], () => ({ preVote }));
    const a = group.elect(A);
    const c = group.member(C);
    for (let forged = 0; forged < 5; forged++)
      c.receive(B, { kind: 'request-vote-reply', term: term(c.term + TERM_STEP_MAX), voteGranted: false });
    for (let round = 0; round < 20; round++) {
      if (a.role === 'leader') a.fire('heartbeat');
      else {
        for (const id of [B, C]) group.member(id).missLeader();
        a.standForElection();
      }
      group.deliver();
    }
    expect([a.role, c.status.leader, c.term]).toEqual(['leader', A, a.term]);
  });

  it('are rejected in the option joinedAfter', () => {
    const joinedAfter = { index: 1, term: 2 ** 48 } as never;
    expect(() => new Member(A, { nodes: [], joinedAfter })).toThrow('options.joinedAfter');
  });
});
