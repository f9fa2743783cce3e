import type { Ticks } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { A, B, C, Group, Member, type Setting } from '../by-hand.fixture.ts';

const TIMING = { electionTimeoutTicks: 150 as Ticks, heartbeatTicks: 30 as Ticks, preVote: true, checkQuorum: true };

/** Returns a group in which A leads and every follower has received a heartbeat. */
function led(setting: Setting = {}): Group {
  const group = new Group([A, B, C], () => ({ ...TIMING, ...setting }));
  group.beat(group.elect(A));
  group.cut.add(A);
  return group;
}

describe('a hint that a member has stopped', () => {
  it('about the leader starts an immediate election, although the followers have just heard from it', () => {
    const group = led();
    for (const id of [B, C]) group.member(id).request({ kind: 'member-ended', member: A });
    expect([B, C].map((id) => group.member(id).timer('election'))).toEqual([0, 30]);
    group.member(B).fire('election');
    group.deliver();
    expect(group.leader()?.id).toBe(B);
    expect(group.member(C).status.leader).toBe(B);
  });

  it('about the leader does not affect a follower that missed it, and the next voter campaigns a heartbeat later', () => {
    const group = led();
    group.member(B).request({ kind: 'member-ended', member: A });
    group.member(B).fire('election');
    group.deliver();
    expect(group.leader()?.id).toBe(A);
    group.member(C).request({ kind: 'member-ended', member: A });
    group.member(C).fire('election');
    group.deliver();
    expect(group.member(C).role).toBe('leader');
  });

  it('about the leader makes the most up-to-date voter retry soon if it asked before the others got the hint', () => {
    const group = new Group([A, B, C], () => TIMING);
    const leader = group.elect(A);
    group.beat(leader);
    group.cut.add(C);
    leader.propose('only B has it');
    group.deliver();
    group.cut.clear();
    group.cut.add(A);
    group.member(B).request({ kind: 'member-ended', member: A });
    group.member(B).fire('election');
    group.deliver();
    group.member(C).request({ kind: 'member-ended', member: A });
    group.member(C).fire('election');
    group.deliver();
    expect(group.leader()?.id).toBe(A);
    expect(group.member(B).timer('election')).toBe(90);
    group.member(B).fire('election');
    group.deliver();
    expect(group.member(B).role).toBe('leader');
  });

  it('about the leader makes two voters that split the vote campaign again in turn', () => {
    const group = led();
    for (const id of [B, C]) group.member(id).request({ kind: 'member-ended', member: A });
    for (const id of [B, C]) group.member(id).fire('election');
    group.deliver();
    expect([B, C].map((id) => group.member(id).role)).toEqual(['candidate', 'candidate']);
    expect([B, C].map((id) => group.member(id).timer('election'))).toEqual([60, 90]);
    group.member(B).fire('election');
    group.deliver();
    expect(group.leader()?.id).toBe(B);
  });

  it.each([true, false])(
    'about the leader falls back to normal timeouts after repeated split votes (preVote %s)',
    (preVote) => {
      const group = led({ preVote });
      for (const id of [B, C]) group.member(id).request({ kind: 'member-ended', member: A });
      const timeouts = Array.from({ length: 3 }, () => {
        for (const id of [B, C]) group.member(id).fire('election');
        group.deliver();
        return group.member(B).timer('election');
      });
      expect(timeouts[0]).toBe(60);
      expect(timeouts[2]).toBeGreaterThanOrEqual(150);
    },
  );

  it('about the leader falls back to normal timeouts if no other member votes', () => {
    const group = led();
    group.cut.add(C);
    const member = group.member(B);
    member.request({ kind: 'member-ended', member: A });
    const timeouts = Array.from({ length: 3 }, () => {
      member.fire('election');
      return member.timer('election');
    });
    expect(timeouts).toEqual([90, 90, expect.toSatisfy((ticks) => ticks >= 150)]);
  });

  it('lets a restarted member that knows no leader vote and campaign', () => {
    const group = led();
    const back = group.restart(C);
    for (const id of [B, C]) group.member(id).request({ kind: 'member-ended', member: A });
    expect(back.timer('election')).toBe(30);
    group.member(B).fire('election');
    group.deliver();
    expect(group.member(B).role).toBe('leader');
  });

  it('changes nothing if that member did not lead', () => {
    const group = led();
    const before = group.member(B).timer('election');
    group.member(B).request({ kind: 'member-ended', member: C });
    group.member(A).request({ kind: 'member-ended', member: A });
    expect(group.member(B).status).toMatchObject({ leader: A, role: 'follower' });
    expect(group.member(B).timer('election')).toBe(before);
    expect(group.member(A).role).toBe('leader');
  });

  it('does no harm if it is false', () => {
    const group = led();
    group.member(B).request({ kind: 'member-ended', member: A });
    group.cut.clear();
    group.beat(group.member(A));
    expect(group.member(B).status).toMatchObject({ leader: A, role: 'follower' });
    expect(group.member(B).timer('election')).toBe(150);
  });

  it('is ignored with leases, because the member may lead again', () => {
    const group = led({ leaseReads: { driftPerMillionMax: 0 } });
    const before = group.member(B).timer('election');
    for (const id of [B, C]) group.member(id).request({ kind: 'member-ended', member: A });
    expect(group.member(B).timer('election')).toBe(before);
    expect(group.member(B).status.leader).toBe(A);
  });

  it('is rejected if it names no valid member', () => {
    const member = new Member(A, TIMING);
    const id = member.request({ kind: 'member-ended', member: '' as never });
    expect(member.reply(id, 'refused').detail).toBe('Expected the id of a node, got .');
  });
});
